// What a released version has written opens whole: the data directory of a node, a backup and an export. `record.ts` makes them.
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { eventually, repository } from '../e2e/real-node.ts'
import { type ServedNode, serveNode } from '../features/backup/served-node.ts'
import { directoryOf } from '../support/directory-of.ts'
import { runCli } from '../support/memory-io.ts'
import { comparable, withoutTags } from './questions.ts'

interface Recorded {
  readonly question: readonly string[]
  readonly answer: readonly object[]
}

const released = join(repository, 'test/released')
const options = {
  topic: 'bank_events',
  name: 'one',
  aggregates: [],
  configDirectory: join(released, 'config'),
}
const releases = readdirSync(released).filter(name => existsSync(join(released, name, 'answers.json')))
t.ok(releases.includes('0.1.0'))

for (const release of releases) {
  t.test(release, { timeout: 120_000 }, async t => {
    const written = join(released, release)
    const recorded = withoutTags(readFileSync(join(written, 'answers.json'), 'utf8'))
    const answers = JSON.parse(recorded) as readonly Recorded[]
    const folder = directoryOf(t)
    const letters = join(folder, 'letters')
    process.env['LETTERS_FILE'] = letters
    const ask = async (...args: readonly string[]): Promise<object[]> => {
      const { code, out, err } = await runCli(folder, [...args, '--json'])
      if (code !== 0) throw new Error(`glyn-node ${args.join(' ')} ended with ${code}: ${err}${out}`)
      return out
        .trim()
        .split('\n')
        .map(line => JSON.parse(line) as object)
    }

    async function checkAnswers(t: Test, { dataDir, node }: ServedNode, key: RegExp): Promise<void> {
      await eventually(
        async () => (await node.status()).queries.every(({ state, lag }) => state === 'running' && lag === 0),
        'the query has caught up',
      )
      for (const { question, answer } of answers)
        t.match(
          comparable(question, await ask(...question, '--data-dir', dataDir)),
          comparable(question, answer),
          question.join(' '),
        )
      const before = existsSync(letters) ? readFileSync(letters, 'utf8') : ''
      await ask('send-command', 'account', 'ann', 'Deposit', 'amount:=100', '--data-dir', dataDir)
      const later = (): string =>
        existsSync(letters) ? readFileSync(letters, 'utf8').slice(before.length) : ''
      await eventually(async () => later().includes('/4'), 'a letter about the deposit')
      t.match(later(), key, 'the handler goes on')
    }

    await t.test('a data directory', async t => {
      const dataDir = join(folder, 'node')
      cpSync(join(written, 'node'), dataDir, { recursive: true })
      const node = await serveNode(t, dataDir, options)
      await checkAnswers(t, node, /^letters:account\/ann\/4\n$/)
      await node.close()
    })

    await t.test('a backup, with the keys of a node', async t => {
      await ask('backup', 'verify', join(written, 'whole.backup'), '--without-keys')
      await ask('restore', join(written, 'whole.backup'), '--data-dir', 'restored', '--without-keys')
      for (const file of ['keys.db', 'keys.bin'])
        cpSync(join(written, 'node', file), join(folder, 'restored', file))
      const node = await serveNode(t, join(folder, 'restored'), options)
      await node.node.resume()
      // The event that has this id in the old cluster is another one. What the backup does not know to be done is done again, under the
      // keys of the first time. The account `odd` is in another partition, so its letters may also follow the new one.
      await checkAnswers(
        t,
        node,
        /^(letters:account\/(ann\/[1-3]|odd\/[12])\n)*letters:account\/ann\/4:\d+\n(letters:account\/odd\/[12]\n)*$/,
      )
      await node.close()
    })

    await t.test('an export', async t => {
      mkdirSync(join(folder, 'new'))
      const node = await serveNode(t, join(folder, 'new'), { ...options, configDirectory: null })
      const [whole] = await ask('import', '--check', join(written, 'events.ndjson'))
      const flags = ['--unencrypted', 'account', '--unencrypted', 'person']
      await ask('import', join(written, 'events.ndjson'), '--data-dir', 'new', ...flags)
      const [again] = await ask('export', 'again.ndjson', '--data-dir', 'new')
      const { events, hash } = whole as { readonly events: number; readonly hash: string }
      t.match(again, { events, hash }, 'the same history')
      await node.close()
    })
  })
}
