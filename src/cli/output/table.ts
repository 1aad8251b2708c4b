// Formats text tables without borders and with two spaces between columns.
import { stripVTControlCharacters } from 'node:util'
import stringWidth from 'string-width'
import { createPaint, type Io, ownEscape } from '../io.ts'
import { escapeLineBreaks } from './show-value.ts'

const gap = '  '

/** A list has one item per line. Line breaks in a string are escaped, so that text from users cannot forge a row. */
export type Cell = string | readonly string[]

/** Ends with a newline. */
export function formatTable(io: Io, head: readonly string[], rows: readonly (readonly Cell[])[]): string {
  const paint = createPaint(io, io.stdout)
  const table = [head.map(title => paint('bold', title)), ...rows].map(row =>
    row.map(cell => (typeof cell === 'string' ? [cell] : cell).map(toCellLine)),
  )
  const widths = head.map((_, column) =>
    table.reduce((most, row) => Math.max(most, ...(row[column] ?? []).map(({ width }) => width)), 0),
  )
  const lines = table.flatMap(row =>
    Array.from({ length: Math.max(1, ...row.map(cell => cell.length)) }, (_, line) =>
      widths
        .map((wanted, column) => {
          const { text, width } = row[column]?.[line] ?? { text: '', width: 0 }
          return text + ' '.repeat(wanted - width)
        })
        .join(gap)
        .trimEnd(),
    ),
  )
  return `${lines.join('\n')}\n`
}

function toCellLine(line: string): { readonly text: string; readonly width: number } {
  const text = escapeLineBreaks(line)
  return { text, width: widthOf(text) }
}

/** Returns the width in terminal columns, with a fast path for ASCII. */
const widthOf = (text: string): number =>
  /^[ -~]*$/.test(text)
    ? text.length
    : stringWidth(stripVTControlCharacters(text.replaceAll(ownEscape, '\u001b')))

/** Summarises removed members in one line. They stay in the member list permanently so that they cannot rejoin. */
export const formatRemoved = (count: number): string => `${count} removed: glyn-node members --all`
