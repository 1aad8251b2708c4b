// `import --records --column` reads files whose columns have other names.
import { writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import t from 'tap'
import { readRecords } from '../../../src/cli/import/read-records.ts'
import { parseColumnMappings } from '../../../src/cli/import/record-columns.ts'
import { createFolder, runCli } from '../../support/memory-io.ts'

async function read(file: string, flags: readonly string[]) {
  const options = { type: 'permit', event: 'Noted', columns: parseColumnMappings(flags) }
  const found: unknown[][] = []
  for await (const { events } of readRecords(Readable.from([Buffer.from(file)]), options))
    for (const { aggregate, type, time, data } of events)
      found.push([aggregate.id, type, time.slice(0, 10), data])
  return found
}

const log =
  'case:concept:name,concept:name,time:timestamp,org:resource,Fee\np-1,Received,2011-10-11 13:45:40.276000+02:00,Ann,12.5\n'
const mapping = ['id=case:concept:name', 'event=concept:name', 'time=time:timestamp']

t.test('columns become record fields, renamed data, or JSON values', async t => {
  t.strictSame(await read(log, mapping), [
    ['p-1', 'Received', '2011-10-11', { 'org:resource': 'Ann', Fee: '12.5' }],
  ])
  t.strictSame(await read(log, [...mapping, 'clerk=org:resource', 'fee:=Fee', 'number=case:concept:name']), [
    ['p-1', 'Received', '2011-10-11', { number: 'p-1', clerk: 'Ann', fee: 12.5 }],
  ])
})

t.test('a column that is named like a record field can be data', async t => {
  t.strictSame(await read('ID,order,time,type\n7,o-1,2019-03-01,express\n', ['id=order', 'kind=type']), [
    ['o-1', 'Noted', '2019-03-01', { ID: '7', kind: 'express' }],
  ])
})

t.test('headers are found as spreadsheets save them', async t => {
  const expected = [['p-1', 'Noted', '2019-03-01', {}]]
  const flags = ['id=Case, no.', 'time=Geändert am']
  for (const file of [
    '"Case, no.",Geändert am\np-1,2019-03-01\n',
    '\ufeffPermits 2019;\r\n\r\n CASE, NO. ;Gea\u0308ndert\u00a0am\r\np-1;2019-03-01\r\n',
    '"Case,\nno."\t"Geändert am"\np-1\t2019-03-01\n',
  ])
    t.strictSame(await read(file, flags), expected, JSON.stringify(file))
  t.strictSame(await read('no,No,time\na,b,2019-03-01\n', ['id=No']), [
    ['b', 'Noted', '2019-03-01', { no: 'a' }],
  ])
})

t.test('the keys of JSON objects are mapped like columns', async t => {
  const file = '{"case":7,"at":"2019-03-01","fee":1}\n{"case":"p","at":"2019-03-02","by":"Ann"}\n'
  t.strictSame(await read(file, ['id=case', 'time=at', 'clerk=by']), [
    ['7', 'Noted', '2019-03-01', { fee: 1 }],
    ['p', 'Noted', '2019-03-02', { clerk: 'Ann' }],
  ])
  await t.rejects(read(file, ['id=cases', 'time=at']), /no column "cases".*Did you mean "case"/)
  await t.rejects(read(file, ['id=case', 'time=at', 'clerk=who']), /no column "who"/)
})

t.test('JSON from other programs is read as it was meant, or refused with its line', async t => {
  const record = (fields: object): string => JSON.stringify({ no: 'p', time: '2019-03-01', ...fields })
  const flags = ['id=no', 'fee:=fee']
  t.strictSame(await read(record({ fee: '12.5' }), flags), [['p', 'Noted', '2019-03-01', { fee: 12.5 }]])
  await t.rejects(
    read(record({ fee: 'n/a' }), flags),
    /line 1: fee:=: "n\/a" is not a number; allowed: .* or other JSON/,
  )
  await t.rejects(
    read(record({ event: 'Noted ' }), flags),
    /line 1: event is "Noted "; allowed: a name without spaces/,
  )
  await t.rejects(read(record({ event: 'No\tted' }), flags), /line 1: event is "No\\tted"/)
  await t.rejects(read(`# exported today\n${record({})}`, flags), /Line 2 looks like JSON/)
})

t.test('a wrong mapping is refused', async t => {
  await t.rejects(read(log, []), /map them with --column id=<header>/)
  await t.rejects(
    read(`Permits\n${log}`, [...mapping, 'clerk=org:resorce']),
    /no column "org:resorce", which --column names for clerk\. Did you mean "org:resource"\? Its columns are "case:concept:name", /,
  )
  await t.rejects(read(log, ['id']), /allowed: field=header/)
  await t.rejects(read(log, ['id=a', 'ID=b']), /maps id twice/)
  await t.rejects(
    read('no,no,time\na,b,2019-03-01\n', ['id=no']),
    /id is "a" in one column and "b" in another/,
  )
})

t.test('the flag can be repeated, and needs --records', async t => {
  const cwd = await createFolder(t)
  await writeFile(join(cwd, 'log.csv'), log)
  const argv = ['import', 'log.csv', '--check', ...mapping.flatMap(one => ['--column', one])]
  t.match(await runCli(cwd, [...argv, '--records', '--type', 'permit']), {
    code: 0,
    out: /has 1 record, and it is valid/,
  })
  t.match(await runCli(cwd, argv), { code: 2, err: /--column needs --records/ })
})
