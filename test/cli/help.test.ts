// The layout of `--help`: commands and the flags of `start` stand under headings, and the pages that it names exist.
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { commandGroups } from '../../src/cli/command-groups.ts'
import { nodeFlags } from '../../src/options/node-settings.ts'
import { settingGroups } from '../../src/options/option-row.ts'
import { commandsPage } from '../../tools/commands-page.ts'
import { anchorsOf } from '../support/anchors.ts'
import { runCli } from '../support/memory-io.ts'
import { root } from '../support/snippets.ts'

/** Returns the lines of each section of a help text, by heading. */
async function sectionsOf(...words: string[]): Promise<ReadonlyMap<string, readonly string[]>> {
  const { out } = await runCli(root, [...words, '--help'])
  const sections = [...out.matchAll(/^(\S.*:)\n((?: .*\n)+)/gm)]
  return new Map(sections.map(([, heading = '', lines = '']) => [heading, lines.trimEnd().split('\n')]))
}

t.test('every command is in a group, with a summary that fits one line of 80 columns', async t => {
  const sections = await sectionsOf()
  const headings = Object.keys(commandGroups)
  t.strictSame([...sections.keys()], ['Options:', ...headings, 'Examples:', 'Exit codes:'])
  const lines = headings.flatMap(heading => sections.get(heading) ?? [])
  t.strictSame(
    lines.map(line => /^ {2}([a-z-]+) {2,}[a-z]/.exec(line)?.[1]),
    [...Object.values(commandGroups).flatMap(entries => entries.map(({ name }) => name)), 'help'],
  )
  t.strictSame(
    lines.filter(line => line.length > 80),
    [],
  )
})

t.test('every setting of start and dev is under the heading of its group', async t => {
  for (const command of ['start', 'dev']) {
    const sections = await sectionsOf(command)
    const flagsUnder = (heading: string): readonly string[] =>
      (sections.get(heading) ?? []).flatMap(line => /^ {2}(?:-h, )?--([\w-]+)/.exec(line)?.[1] ?? [])
    for (const heading of settingGroups) {
      const names = nodeFlags.filter(({ group }) => group === heading).map(({ name }) => name)
      t.strictSame(flagsUnder(`${heading} options:`), names, `${command}: ${heading}`)
    }
    t.equal(
      flagsUnder([...sections.keys()][0] ?? '').join(' '),
      'topic config data-dir listen bootstrap expect http secret-file',
      'the everyday flags come first',
    )
    t.strictSame(flagsUnder('Options:'), ['json', 'help'], command)
  }
})

t.test('the pages and headings that the help names exist', async t => {
  t.match((await runCli(root, ['recover', '--help'])).out, 'docs/runbooks/quorum-loss.md')
  for (const [link, page = '', anchor] of (await commandsPage()).matchAll(
    /(docs\/[\w/-]+\.md)(?:#([\w-]+))?/g,
  )) {
    t.ok(existsSync(join(root, page)), link)
    if (anchor !== undefined) t.ok(anchorsOf(page).includes(anchor), link)
  }
})

t.test('the help of export and of forget names the command for the data of one person', async t => {
  for (const command of ['export', 'forget'])
    t.match((await runCli(root, [command, '--help'])).out, 'glyn-node events --subject', command)
})
