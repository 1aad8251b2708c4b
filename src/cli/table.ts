// Formats text tables without borders and with two spaces between columns.
import { stripVTControlCharacters } from 'node:util'
import stringWidth from 'string-width'
import { createPaint, type Io, ownEscape } from './io.ts'

const gap = '  '

/** Cells may have several lines. Ends with a newline. */
export function formatTable(io: Io, head: readonly string[], rows: readonly (readonly string[])[]): string {
  const paint = createPaint(io, io.stdout)
  const table = [head.map(title => paint('bold', title)), ...rows].map(row =>
    row.map(cell => cell.split('\n').map(text => ({ text, width: widthOf(text) }))),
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

/** Returns the width in terminal columns, with a fast path for ASCII. */
const widthOf = (text: string): number =>
  /^[ -~]*$/.test(text)
    ? text.length
    : stringWidth(stripVTControlCharacters(text.replaceAll(ownEscape, '\u001b')))

/** Summarises removed members in one line. They stay in the member list permanently so that they cannot rejoin. */
export const formatRemoved = (count: number): string => `${count} removed: glyn-node members --all`
