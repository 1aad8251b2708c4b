// What a released version has written moves into blocks once no member can go back, while commands go on, and says the same afterwards.
import { cpSync, existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import Database from 'better-sqlite3'
import t from 'tap'
import type { NodeApi } from '../../src/api/node-api.ts'
import { thisRelease } from '../../src/core/level.ts'
import { silentLog } from '../../src/core/log.ts'
import { startNode } from '../../src/node/start-node.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { eventually, repository } from '../e2e/real-node.ts'
import { directoryOf } from '../support/directory-of.ts'
import { gather } from '../support/gather.ts'
import { runCli } from '../support/memory-io.ts'
import { comparable, withoutTags } from './questions.ts'

const released = join(repository, 'test/released')
const configDirectory = join(released, 'config')
const releases = readdirSync(released).filter(name => existsSync(join(released, name, 'answers.json')))

t.setTimeout(300_000)

for (const release of releases)
  for (const kind of ['data directory', 'backup'])
    t.test(`a ${kind} of ${release}`, async t => {
      const written = join(released, release)
      const folder = directoryOf(t)
      const dataDirectory = join(folder, 'node')
      const ask = async (...args: readonly string[]): Promise<object[]> => {
        const { code, out, err } = await runCli(folder, [...args, '--data-dir', dataDirectory, '--json'])
        if (code !== 0) throw new Error(`glyn-node ${args.join(' ')} ended with ${code}: ${err}${out}`)
        return out
          .trim()
          .split('\n')
          .map(line => JSON.parse(line) as object)
      }
      if (kind === 'backup') {
        await ask('restore', join(written, 'whole.backup'), '--without-keys')
        for (const file of ['keys.db', 'keys.bin'])
          cpSync(join(written, 'node', file), join(dataDirectory, file))
      } else cpSync(join(written, 'node'), dataDirectory, { recursive: true })
      function count(sql: string): number {
        const database = new Database(join(dataDirectory, 'glyn.db'), { readonly: true })
        const found = Number(database.prepare(sql).pluck().get())
        database.close()
        return found
      }
      const recorded = "select count(*) from recent_events where aggregate_id in ('ann', 'bob', 'odd')"
      async function start(wayBackMs: number) {
        const node = await startNode(
          { topic: 'bank_events', dataDirectory, configDirectory, compressAfter: 10 },
          { blocks: { charactersMin: 1000 }, release: { ...thisRelease, wayBackMs } },
        )
        const server = await createControlServer({
          node,
          socketPath: join(dataDirectory, 'control.sock'),
          log: silentLog,
        })
        let closing: Promise<void> | undefined
        const close = (): Promise<void> => {
          closing ??= server.close().then(node.close)
          return closing
        }
        t.teardown(close)
        return { node, close }
      }

      let deposits = 0
      const deposit = async (node: NodeApi): Promise<void> => {
        const command = { type: 'Deposit', data: { amount: 2 } }
        const all = Array.from({ length: 130 }, () =>
          node.execute('account', `new-${deposits++ % 5}`, command),
        )
        if ((await Promise.all(all)).some(({ type }) => type !== 'accepted')) t.fail('a command was refused')
      }
      t.ok(count('select count(*) from events') > 15)
      const { node, close } = await start(1000)
      await eventually(async () => {
        await deposit(node)
        return count(recorded) === 0
      }, 'all that the release has written has left the rows')
      const answers = JSON.parse(
        withoutTags(readFileSync(join(written, 'answers.json'), 'utf8')),
      ) as readonly {
        readonly question: readonly string[]
        readonly answer: readonly object[]
      }[]
      for (const { question, answer } of answers) {
        if (question[0] === 'query' || question[0] === 'queries') continue
        const found = (await ask(...question)).filter(line => !JSON.stringify(line).includes('/new-'))
        t.match(
          comparable(question, found),
          { ...comparable(question, answer), length: answer.length },
          question.join(' '),
        )
      }
      const all = await gather(node.subscribe({ from: 'start', until: 'now' }))
      t.equal(
        all.filter(
          ({ aggregate, data }) =>
            aggregate.id.startsWith('new-') && (data as { amount: number }).amount === 2,
        ).length,
        deposits,
      )
      await close()
      const { out } = await runCli(folder, [
        'doctor',
        '--deep',
        '--config',
        configDirectory,
        '--data-dir',
        dataDirectory,
      ])
      t.match(out, /the indexes of \d+ blocks are complete/)
    })
