// Writes the tables of a report into the pages that publish them.
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { blocksOf } from './markdown.ts'
import type { Report } from './report.ts'

export const pages: readonly string[] = [
  'README.md',
  'docs/operate/performance.md',
  'docs/operate/tiered-storage.md',
  'docs/build/timers.md',
]

const block = /^(<!-- bench: (\S+) -->)\n(?:(?!<!-- bench:)[\s\S])*?^(<!-- \/bench -->)$/gm

/** Replaces the text between each `<!-- bench: name -->` and `<!-- /bench -->`. Throws if the report lacks a table. */
export function fillPage(text: string, report: Report): string {
  const blocks = blocksOf(report)
  if (text.match(block)?.length !== text.match(/<!-- bench:/g)?.length)
    throw new Error('a <!-- bench: … --> line has no <!-- /bench --> line after it')
  return text.replace(block, (_, start: string, name: string, end: string) => {
    const content = blocks.get(name)
    if (content === undefined)
      throw new Error(`the report has no table "${name}"; run the bench with --manual`)
    return `${start}\n\n${content}\n\n${end}`
  })
}

/** Writes all pages or none. Refuses a quick or incomplete run. */
export function writePages(root: string, report: Report): void {
  if (report.isQuick) throw new Error('a --quick run is too short to publish')
  if (report.problems.length > 0)
    throw new Error('the run is incomplete; fix its problems, and complete it with --from <its JSON file>')
  const filled = pages.map(page => {
    const path = join(root, page)
    return { path, text: fillPage(readFileSync(path, 'utf8'), report) }
  })
  for (const { path, text } of filled) writeFileSync(path, text)
}
