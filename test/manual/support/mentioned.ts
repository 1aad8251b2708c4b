// Finds the commands that a page mentions in its sentences and tables.
import { readDocument } from '../../support/anchors.ts'

/** Returns the first command in backticks that contains the fragment. The text of the manual leaves out `npx`. */
export function mentioned(page: string, fragment: string): string {
  const spans = readDocument(page).matchAll(/`(?:npx )?(glyn-node [^`\n]+)`/g)
  const command = [...spans].map(([, each = '']) => each).find(each => each.includes(fragment))
  if (command === undefined) throw new Error(`${page} mentions no command with "${fragment}".`)
  return `npx ${command}`
}
