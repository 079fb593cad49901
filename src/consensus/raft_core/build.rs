fn main() {
    // Generates the C++ source of the cxx (Rust/C++ FFI) bridge, but does not compile it. CMake
    // compiles it, so that it gets the same compiler flags as the rest of the C++ code.
    let _ = cxx_build::bridge("src/lib.rs");
    println!("cargo:rerun-if-changed=src/lib.rs");
}
