// What people's code prints, however much it is: its node hears of a few lines.
import t from 'tap'
import { listPluginFiles } from '../../src/plugin/plugin-files.ts'
import { threadLimits } from '../../src/plugin/plugin-thread.ts'
import { startThread } from '../../src/plugin/start-thread.ts'
import type { Output } from '../../src/plugin/thread-output.ts'

t.setTimeout(60_000)

const kinds = [
  { name: 'glyn-query', entry: 'readers/query/thread/query-worker' },
  { name: 'glyn-handler', entry: 'readers/handler/handler-worker' },
] as const

/** What is heard of a plugin that ends its thread by itself. */
async function outputOf(
  t: { testdir(files: Record<string, string>): string },
  kind: (typeof kinds)[number],
  text: string,
): Promise<readonly Output[]> {
  const { files } = await listPluginFiles(t.testdir({ 'talks.mjs': text }))
  const [plugin] = files
  if (plugin === undefined) throw new Error('there is no file')
  const heard: Output[] = []
  await new Promise<void>(resolve => {
    startThread(
      { ...kind, plugin, limits: threadLimits },
      { onMessage() {}, onOutput: output => heard.push(output), onExit: () => resolve() },
    )
  })
  return heard
}

for (const kind of kinds) {
  t.test(`${kind.name}: more than a text can hold, without a line break`, async t => {
    const heard = await outputOf(
      t,
      kind,
      `const part = 'x'.repeat(1_000_000)
       for (let count = 0; count < 600; count += 1) process.stdout.write(part)
       process.stdout.write('\\nand then\\n\\n')
       console.error('a complaint')
       process.stdout.write('no end')
       process.exit(0)`,
    )
    t.strictSame(heard, [
      { line: `${'x'.repeat(8192)}…` },
      { line: 'and then' },
      { line: 'a complaint' },
      { line: 'no end' },
    ])
  })

  t.test(`${kind.name}: lines beyond those of a second are counted`, async t => {
    const heard = await outputOf(
      t,
      kind,
      `for (let line = 1; line <= 1000; line += 1) console.log(line)
       process.exit(0)`,
    )
    const lines = heard.filter(output => 'line' in output)
    const dropped = heard.reduce((sum, output) => sum + ('dropped' in output ? output.dropped : 0), 0)
    t.ok(lines.length >= 200 && lines.length < 1000, `${lines.length} lines`)
    t.equal(lines.length + dropped, 1000)
  })
}
