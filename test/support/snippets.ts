// Extracts the code blocks of a Markdown document.
import { fileURLToPath } from 'node:url'
import { readDocument } from './anchors.ts'

export const root = fileURLToPath(new URL('../..', import.meta.url))

export interface Snippet {
  /** The language of the fence, such as `ts` or `sh`. */
  readonly language: string
  /** The file name from the fence or from a comment on the first line. Null if there is none. */
  readonly file: string | null
  readonly text: string
}

/** Returns the code blocks in order. `document` is relative to the root of the repository, and may end with the `#anchor` of a section. */
export function snippetsOf(document: string): readonly Snippet[] {
  const text = readDocument(document)
  return [...text.matchAll(/^ *```(\w+) *([^\n]*)\n([\s\S]*?)^ *```$/gm)].map(
    ([, language = '', name = '', body = '']) => ({
      language,
      file: name === '' ? (/^(?:\/\/|#) (\S+\.\w+)\n/.exec(body)?.[1] ?? null) : name,
      text: body,
    }),
  )
}
