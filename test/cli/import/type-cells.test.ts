// The schema of an event guides the reading of a table's cells, and a refusal shows the cell.
import { type } from 'arktype'
import t from 'tap'
import * as v from 'valibot'
import { z } from 'zod'
import { addDefaults, explainCell, fillEmptyCells } from '../../../src/cli/import/check-records.ts'
import { readRecords } from '../../../src/cli/import/read-records.ts'
import { parseColumnMappings } from '../../../src/cli/import/record-columns.ts'
import { typeCells } from '../../../src/cli/import/type-cells.ts'
import { defineAggregate } from '../../../src/index.ts'

async function read(events: object, table: string, { columns = [], event = 'Paid', ...options } = {}) {
  const account = defineAggregate({
    type: 'account',
    emptyState: {},
    events,
    handle: () => [],
    apply: s => s,
  })
  const definitions = new Map([['account', account]])
  const defaults = { type: 'account', event }
  async function* source() {
    yield table
  }
  const records = await Array.fromAsync(
    readRecords(source(), {
      ...defaults,
      ...options,
      defaultTimeMs: 0,
      columns: parseColumnMappings(columns),
      typeCells: row => typeCells(definitions, defaults, row),
    }),
    record => fillEmptyCells(definitions, record, { isOfDatabase: options.dialect !== undefined }),
  )
  return {
    data: records.map(record => addDefaults(definitions, record).events[0].data),
    advice: records.map(record => explainCell(definitions, record)),
  }
}

for (const [library, Paid] of Object.entries({
  zod: z.object({
    amount: z.number(),
    isCash: z.boolean(),
    zip: z.string(),
    tags: z.array(z.string()).nullable(),
    fee: z.int().default(7),
  }),
  valibot: v.object({
    amount: v.number(),
    isCash: v.boolean(),
    zip: v.string(),
    tags: v.nullable(v.array(v.string())),
    fee: v.optional(v.number(), 7),
  }),
  arktype: type({
    amount: 'number',
    isCash: 'boolean',
    zip: 'string',
    tags: 'string[] | null',
    fee: 'number = 7',
  }),
}))
  t.test(`${library}: numbers, booleans, lists and empty cells`, async t => {
    const table = 'id;amount;isCash;zip;tags;fee\na;1.200,5;TRUE;01234;"[""x""]";1\nb; 900 ;0;;; \n'
    t.strictSame((await read({ Paid }, table)).data, [
      { amount: 1200.5, isCash: true, zip: '01234', tags: ['x'], fee: 1 },
      { amount: 900, isCash: false, zip: '', tags: null, fee: 7 },
    ])
  })

t.test('a field that takes a string keeps it, and each row has the schema of its own event', async t => {
  const events = {
    Paid: z.object({ value: z.coerce.number() }),
    Named: z.object({ value: z.union([z.number(), z.string()]) }),
    Weighed: z.object({ value: z.preprocess(Number.parseFloat, z.number()) }),
  }
  const { data } = await read(events, 'id,event,value\na,Paid,5\na,Named,5\na,Weighed,5 kg\n')
  t.strictSame(data, [{ value: 5 }, { value: '5' }, { value: '5 kg' }])
})

t.test('an empty cell is not coerced to zero or to 1970', async t => {
  const Paid = z.object({
    amount: z.coerce.number(),
    due: z.coerce.date(),
    note: z.coerce.string(),
    paidAt: z.coerce.date().nullable(),
    code: z.custom(value => value === null),
  })
  const { data, advice } = await read(
    { Paid },
    'id,amount,due,note,paidAt,code\na,,2020-01-02,x,,\nb,1,,x,,\n',
  )
  t.strictSame(data, [
    { due: '2020-01-02', note: 'x', paidAt: null, code: null },
    { amount: 1, note: 'x', paidAt: null, code: null },
  ])
  t.match(advice, [/^The cell of amount is empty/, /^The cell of due is empty/])
})

for (const [library, Paid] of Object.entries({
  zod: z.object({ limit: z.int().nullable().default(7), fee: z.int().default(7) }),
  valibot: v.object({ limit: v.optional(v.nullable(v.number()), 7), fee: v.optional(v.number(), 7) }),
  arktype: type({ limit: 'number | null = 7', fee: 'number = 7' }),
}))
  t.test(`${library}: the NULL of a database becomes a default only if its field takes no null`, async t => {
    const { data } = await read({ Paid }, 'id\tlimit\tfee\na\tNULL\tNULL\n', { dialect: 'mysql' })
    t.strictSame(data, [{ limit: null, fee: 7 }])
    t.strictSame((await read({ Paid }, 'id,limit,fee\na,,\n')).data, [{ limit: 7, fee: 7 }], 'a spreadsheet')
  })

t.test('the column of the id also fills a required field', async t => {
  const dataOf = async (fields: object, table: string, ...columns: string[]) =>
    (await read({ Paid: z.object(fields) }, table, { columns })).data
  t.strictSame(await dataOf({ number: z.string() }, 'number,a\n007,\n', 'id=number'), [{ number: '007' }])
  t.strictSame(await dataOf({ id: z.int() }, 'id,a\n7,\n'), [{ id: 7 }])
  t.strictSame(await dataOf({ id: z.int().optional() }, 'id,a\n7,\n'), [{}])
  t.strictSame(await dataOf({ type: z.string() }, 'id,type\n7,account\n'), [{}], 'that is the aggregate type')
})

t.test('a refusal shows the cell, and names the remedy', async t => {
  const Paid = z.object({
    amount: z.number().positive(),
    isCash: z.boolean(),
    note: z.custom(Number.isInteger),
  })
  const { advice } = await read(
    { Paid },
    'id,amount,isCash,note\na,-1,no,1\nb,,no,1\nc,1,maybe,1\nd,1,no,1\n',
  )
  t.strictSame(advice, [
    'The cell of amount is "-1". Correct it',
    'The cell of amount is empty. Fill it, or make the field optional in the schema',
    'The cell of isCash is "maybe". Correct it',
    'The cell of note is "1". Correct it, or read it as JSON with --column note:=note',
  ])
  t.match((await read({ Paid }, 'id,sum\na,1\n')).advice, [
    /^No column holds amount. Name one with --column .amount=/,
  ])
  await t.rejects(
    read({ Paid }, 'id,amount\na,twelve\n'),
    /line 2: amount:=: "twelve" is not a number; allowed/,
  )
})

t.test('a line break in the first cell is no sign of a stray quote', async t => {
  async function mergedIn(table: string): Promise<number[]> {
    const lines: number[] = []
    await read({ Paid: z.object({}) }, table, { onMergedRows: (line: number) => lines.push(line) })
    return lines
  }
  t.strictSame(await mergedIn('note,id\n"two\nlines",a\n'), [])
  t.strictSame(await mergedIn('note,id,time\n"two\nlines",a,2020-01-01\n'), [])
  t.strictSame(await mergedIn('note,id,time\n"x,a,2020-01-01\ny",b,2020-01-02\n'), [2])
})
