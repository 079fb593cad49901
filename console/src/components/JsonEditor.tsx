import { json, jsonParseLinter } from "@codemirror/lang-json";
import { linter } from "@codemirror/lint";
import { useComputedColorScheme } from "@mantine/core";
import CodeMirror, { EditorView, keymap, Prec } from "@uiw/react-codemirror";

const EXTENSIONS = [
  json(),
  linter(jsonParseLinter()),
  EditorView.lineWrapping,
  EditorView.contentAttributes.of({ "aria-label": "Request body" }),
  // Stop CodeMirror from inserting a line on Ctrl+Enter. QueryForm uses this key to run the query.
  Prec.highest(keymap.of([{ key: "Mod-Enter", run: () => true }])),
];

export default function JsonEditor(props: { value: string; onChange: (value: string) => void }) {
  return (
    <CodeMirror
      {...props}
      height="320px"
      theme={useComputedColorScheme()}
      extensions={EXTENSIONS}
      indentWithTab={false} // Let Tab move the focus out of the editor.
    />
  );
}
