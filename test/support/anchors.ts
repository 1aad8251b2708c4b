// The link targets of a page of the manual.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { root } from './snippets.ts'

/** Returns the anchors that GitHub derives from the headings. `document` is relative to the repository. */
export const anchorsOf = (document: string): readonly string[] =>
  [
    ...readFileSync(join(root, document), 'utf8')
      .replace(/^```.*?^```/gms, '')
      .matchAll(/^#+ (.+)$/gm),
  ].map(([, heading = '']) =>
    heading
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\p{M}_ -]/gu, '')
      .replaceAll(' ', '-'),
  )
