// A deployment replaces the files before it restarts the node. No handler of the new release may get the old shape of an event.
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { eventually } from '../../support/eventually.ts'
import { createPlace, reactionOf } from '../reactions/on-a-node.ts'

t.setTimeout(300_000)

const order = (upcast = ''): string => `export default { type: 'order', emptyState: 0, ${upcast}
  handle: (_, { data }) => ({ type: 'Held', version: 1, data }), apply: state => state }`
const inCents = 'upcast: { Held: [({ total }) => ({ cents: total })] },'

const hold = (node, total: number) =>
  node.execute('order', `o-${total}`, { type: 'Hold', data: { total } }, { timeoutMs: 60_000 })
const untilState = (node, name: string, state: string) =>
  eventually(async () => (await reactionOf(node, name))?.state === state, `${name} is ${state}`)

for (const sharedThreads of [undefined, 1])
  t.test(`a thread restarts with the code that it had loaded (sharedThreads: ${sharedThreads})`, async t => {
    const place = createPlace(t)
    const files = (field: string) => ({
      'handlers/_amount.ts': `export const amountOf = data => '${field} ' + data.${field}`,
      'handlers/mail.ts': `import { existsSync, writeFileSync } from 'node:fs'
        import { amountOf } from './_amount.ts'
        import { note } from './_note.ts'
        const crashed = ${JSON.stringify(join(place.folder, 'crashed'))}
        export default { name: 'mail', handle({ data }) {
          if (existsSync(crashed)) return note('mail', '${field}: ' + amountOf(data))
          writeFileSync(crashed, '')
          process.exit(3) } }`,
    })
    place.write({ 'aggregates/order.ts': order(), ...files('total') })
    const node = await place.start({ partitions: 1, sharedThreads })
    await untilState(node, 'mail', 'running')
    place.write({ 'aggregates/order.ts': order(inCents), ...files('cents') })
    await hold(node, 40)
    await eventually(() => place.notes('mail').length > 0, 'the second thread handles the event')
    t.strictSame(place.notes('mail'), ['total: total 40'])
  })

t.test(
  'a file that loads late waits for the restart only if the upcasters of its events may differ',
  async t => {
    const place = createPlace(t)
    const arrived = join(place.folder, 'arrived')
    // These files load once the release has arrived, as if their first attempt had failed.
    const late = (name: string, type: string): string => `import { existsSync } from 'node:fs'
    import { note } from './_note.ts'
    while (!existsSync(${JSON.stringify(arrived)})) await new Promise(resolve => setTimeout(resolve, 20))
    export default { name: '${name}', startFrom: 'beginning', filter: { aggregateTypes: ['${type}'] },
      handle: ({ data }) => note('${name}', JSON.stringify(data)) }`
    const invoice = order().replace("'order'", "'invoice'")
    place.write({
      'aggregates/order.ts': order(),
      'aggregates/invoice.ts': invoice,
      'handlers/mail.ts': late('mail', 'order'),
      'handlers/books.ts': late('books', 'invoice'),
    })
    const node = await place.start({ partitions: 1 })
    await hold(node, 40)
    place.write({
      'aggregates/order.ts': order(inCents),
      'aggregates/invoice.ts': `${invoice} // another rule`,
    })
    writeFileSync(arrived, '')
    await untilState(node, 'books', 'running')
    await eventually(
      async () =>
        /order\.ts has changed.*Restart the node/.test((await reactionOf(node, 'mail'))?.lastError?.message),
      'mail asks for a restart',
    )
    await node.close()

    await place.start()
    await eventually(() => place.notes('mail').length > 0, 'the event is handled after the restart')
    t.strictSame(place.notes('mail'), ['{"cents":40}'])
  },
)

t.test('a reload reads the file as it is now, under the same name only', async t => {
  const place = createPlace(t)
  const handler = (name: string, text: string): string => `import { note } from './_note.ts'
    export default { name: '${name}', handle: () => note('${name}', '${text}') }`
  place.write({
    'aggregates/order.ts': order(),
    'handlers/mail.ts': handler('mail', 'first'),
    'handlers/moves.ts': handler('moves', 'first'),
  })
  const node = await place.start({ partitions: 1, reload: true })
  for (const name of ['mail', 'moves']) await untilState(node, name, 'running')
  place.write({
    'handlers/mail.ts': handler('mail', 'second'),
    'handlers/moves.ts': handler('moved', 'second'),
  })
  await untilState(node, 'moves', 'failed')
  t.match((await reactionOf(node, 'moves')).lastError.message, /moves\.ts: its name is moved now/)
  await hold(node, 40)
  await eventually(() => place.notes('mail').length > 0, 'the event is handled')
  t.strictSame([place.notes('mail'), place.notes('moved')], [['second'], []])
})

for (const [how, folder, type] of [
  ['a linked package', 'shop', 'module'],
  ['a package', 'shop@1', 'module'],
  ['a CommonJS package', 'shop@1', 'commonjs'],
])
  t.test(`an application that is installed as ${how} runs its readers`, async t => {
    const place = createPlace(t)
    const noted = JSON.stringify(join(place.folder, 'notes/mail'))
    const exporting = type === 'module' ? 'export default' : 'module.exports ='
    place.write({
      'package.json': JSON.stringify({ type }),
      'aggregates/order.js': order(inCents).replace('export default', exporting),
      'handlers/mail.js': `${exporting} { name: 'mail',
      handle: ({ data }) => process.getBuiltinModule('fs').appendFileSync(${noted}, JSON.stringify(data)) }`,
      'queries/cents.js': `${exporting} { name: 'cents', init: db => db.exec('create table if not exists held (cents)'),
      handle: (_, [{ data }], { db }) => void db.prepare('insert into held values (?)').run(data.cents),
      answer: { all: db => db.prepare('select * from held').all() } }`,
    })
    const installed = (name: string): string => join(place.folder, 'node_modules', name)
    mkdirSync(installed(''))
    renameSync(join(place.folder, 'config'), installed('shop@1'))
    symlinkSync(installed('shop@1'), installed('shop'))
    const node = await place.start({ partitions: 1, configDirectory: installed(folder) })
    await untilState(node, 'mail', 'running')
    const { token } = await hold(node, 40)
    await eventually(() => place.notes('mail').length > 0, 'the event is handled')
    t.strictSame(place.notes('mail'), ['{"cents":40}'])
    t.same(await node.query('cents', 'all', {}, { after: token, timeoutMs: 60_000 }), [{ cents: 40 }])
  })
