// The headings of a page of the manual, as targets of links.
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { checkout } from './test-files.ts'

interface Heading {
  readonly level: number
  /** The anchor that GitHub derives from the heading. */
  readonly anchor: string
  readonly offset: number
}

const headingsIn = (markdown: string): Heading[] =>
  [...markdown.matchAll(/^```.*?^```|^(#+) ([^\n]+)$/gms)].flatMap(({ 1: marks, 2: title = '', index }) => {
    const anchor = title
      .toLowerCase()
      .replace(/[^\p{L}\p{N}\p{M}_ -]/gu, '')
      .replaceAll(' ', '-')
    return marks === undefined ? [] : [{ level: marks.length, anchor, offset: index }]
  })

/** A repeated heading gets a number, as on GitHub. */
export const anchorsIn = (markdown: string): readonly string[] =>
  headingsIn(markdown).map(({ anchor }, index, all) => {
    const earlier = all.slice(0, index).filter(other => other.anchor === anchor).length
    return earlier === 0 ? anchor : `${anchor}-${earlier}`
  })

/** `document` is relative to the repository. */
export const anchorsOf = (document: string): readonly string[] =>
  anchorsIn(readFileSync(join(checkout, document), 'utf8'))

/** Reads a document, or only one section if the address ends with `#anchor`. Empty lines before a section keep its line numbers. */
export function readDocument(address: string): string {
  const [document = '', anchor] = address.split('#')
  const markdown = readFileSync(join(checkout, document), 'utf8')
  if (anchor === undefined) return markdown
  const headings = headingsIn(markdown)
  const start = headings.find(heading => heading.anchor === anchor)
  if (start === undefined) throw new Error(`${document} has no heading #${anchor}.`)
  const end = headings.find(({ level, offset }) => offset > start.offset && level <= start.level)
  return markdown.slice(0, start.offset).replaceAll(/[^\n]/g, '') + markdown.slice(start.offset, end?.offset)
}
