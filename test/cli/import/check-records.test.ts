// `import --records --check` finds what the aggregates of the config directory would not understand.
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import t from 'tap'
import { directoryOf } from '../../support/directory-of.ts'
import { runCli } from '../../support/memory-io.ts'

const source = (name: string): string => pathToFileURL(join(import.meta.dirname, '../../../src', name)).href

t.test('misspelt columns and types are named, with the line', async t => {
  const cwd = directoryOf(t)
  mkdirSync(join(cwd, 'config/aggregates'), { recursive: true })
  writeFileSync(
    join(cwd, 'config/aggregates/member.ts'),
    `import { defineAggregate } from '${source('index.ts')}'
import { z } from '${source('zod.ts')}'
export default defineAggregate({
  type: 'member',
  emptyState: {},
  events: ['Joined', 'Left'],
  eventSchemas: { Joined: z.object({ email: z.string(), age: z.int().optional() }) },
  handle: () => [],
  apply: (state: object, _event: { type: 'Joined' | 'Left'; data: unknown }) => state,
})
`,
  )
  const check = async (text: string, ...flags: string[]) => {
    writeFileSync(join(cwd, 'members.json'), text)
    return await runCli(cwd, ['import', 'members.json', '--records', '--check', ...flags])
  }
  const row = (fields: object): string =>
    JSON.stringify([{ type: 'member', id: '1', event: 'Joined', time: '2020-01-01T00:00:00Z', ...fields }])
  t.match(await check(row({ data: { email: 'ann@example.org' } })), {
    code: 0,
    out: /has 1 record, and it is valid/,
  })
  t.match(await check(row({ data: { 'e-mail': 'ann@example.org' } })), {
    code: 2,
    err: /item 1: Joined has invalid data: email: .*; it has: e-mail/,
  })
  t.match(await check(row({ event: 'Joinde', data: {} })), {
    code: 2,
    err: /item 1: member: Joinde.*did you mean Joined/,
  })
  t.match(await check(row({ type: 'membre', data: {} })), { code: 2, err: /membre; did you mean member/ })
  t.match(await check(row({ type: 'invoice', data: {} })), {
    code: 2,
    err: /item 1: no file defines the aggregate type invoice/,
  })
  const ofTable = ['--type', 'member', '--event', 'Joined', '--time', '2020-01-01']
  t.match(await check('id,email,age\n1,,30\n', ...ofTable), { code: 0 })
  t.match(await check('id,email,age\n1,a,30.5\n', ...ofTable), { code: 2, err: /The cell of age is "30.5"/ })
  t.match(await check(row({}), '--config', 'nowhere'), { code: 2, err: /--config is nowhere/ })
})
