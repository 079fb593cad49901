import { json, jsonParseLinter } from "@codemirror/lang-json";
import { linter } from "@codemirror/lint";
import { useComputedColorScheme } from "@mantine/core";
import CodeMirror, { EditorView, keymap, Prec } from "@uiw/react-codemirror";

const EXTENSIONS = [
  json(),
  linter(jsonParseLinter()),
  EditorView.lineWrapping,
  EditorView.contentAttributes.of({ "aria-label": "Request body" }),
  // Ctrl+Enter runs the query (see QueryForm), so it must not insert a line.
  Prec.highest(keymap.of([{ key: "Mod-Enter", run: () => true }])),
];

export default function JsonEditor(props: { value: string; onChange: (value: string) => void }) {
  return (
    <CodeMirror
      {...props}
      height="320px"
      theme={useComputedColorScheme()}
      extensions={EXTENSIONS}
      indentWithTab={false} // Tab must move the focus.
    />
  );
}
