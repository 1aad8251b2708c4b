// The forms for commands and questions: their fields come from the schemas in /openapi.json, and what is typed becomes data.
import t from 'tap'
import { z } from 'zod'
import { operations } from '../../src/api/operations/operations.ts'
import {
  type ApiDocument,
  readAsked,
  readCommands,
  readQuestions,
  writeData,
} from '../../src/page/command-fields.ts'
import { createDocument } from '../../src/server/openapi/openapi-document.ts'

const transfer = z.object({
  to: z.string().describe('An account.'),
  amount: z.number(),
  kind: z.enum(['now', 'later']).optional(),
  isUrgent: z.boolean().optional(),
  note: z.string().optional(),
})
const schemas = { Transfer: transfer, Order: z.object({ lines: z.array(z.string()) }), Close: undefined }
const document = createDocument(Object.keys(operations), {
  commands: new Map([['account', schemas]]),
  questions: new Map([
    [
      'balance',
      [
        { question: 'top 10', parameters: null },
        { question: 'since', parameters: z.toJSONSchema(z.object({ day: z.string(), limit: z.int() })) },
      ],
    ],
  ]),
}) as ApiDocument

t.test('a command with simple fields gets one input for each, any other a box for JSON', async t => {
  const commands = readCommands(document).get('account') ?? []
  t.strictSame(
    commands.map(({ name, fields }) => [name, fields?.map(field => `${field.name}: ${field.kind}`) ?? null]),
    [
      ['Transfer', ['to: text', 'amount: number', 'kind: choice', 'isUrgent: boolean', 'note: text']],
      ['Order', null],
      ['Close', null],
    ],
  )
  t.match(commands[0]?.fields, [
    { isRequired: true, description: 'An account.' },
    { isRequired: true },
    { isRequired: false, choices: ['now', 'later'] },
    { isRequired: false },
    { isRequired: false },
  ])
})

t.test('what is typed becomes data, and nothing is rounded', async t => {
  const fields = readCommands(document).get('account')?.[0]?.fields ?? []
  const write = (typed: Readonly<Record<string, string>>): string => writeData(fields, typed)
  t.equal(write({ to: 'a"b', amount: '012.50', note: '', kind: '' }), '{"to":"a\\"b","amount":12.50}')
  t.equal(write({ to: '', amount: '1', isUrgent: 'false' }), '{"to":"","amount":1,"isUrgent":false}')
  for (const [amount, json] of [
    ['0', '0'],
    ['-.5', '-0.5'],
    ['1e3', '1e3'],
    ['1.000000000000000001', '1.000000000000000001'],
    ['0x10', '"0x10"'],
  ])
    t.equal(write({ amount }), `{"to":"","amount":${json}}`)
  t.equal(write({ to: 'a', amount: '12345678901234567890' }), '{"to":"a","amount":12345678901234567890}')
})

t.test('a question has an address with its parameters, and the address asks the same', async t => {
  const [top, since] = readQuestions(document)
  t.match(
    [top, since],
    [
      { query: 'balance', question: 'top 10', fields: null },
      { query: 'balance', question: 'since', fields: [{ name: 'day' }, { name: 'limit', kind: 'number' }] },
    ],
  )
  const asked = (search: string, { fields } = since) => readAsked(fields, new URLSearchParams(search))
  t.same(asked('day=2026-03-01&limit=7'), { json: '{"day":"2026-03-01","limit":7}', fields: since.fields })
  t.same(asked(''), { json: null, fields: since.fields }, 'nothing was asked yet')
  t.same(asked('id=a&note=b', top), { json: '{"id":"a","note":"b"}', fields: null }, 'as GET takes them')
  for (const [search, json] of Object.entries({
    'parameters={"limit": 3}': '{"limit": 3}',
    'day=a': '{"day":"a"}',
    'day=a&limit=many': '{"day":"a","limit":"many"}',
    'day=a%0Ab&limit=1': '{"day":"a\\nb","limit":1}',
    'dya=a&limit=1': '{"day":"","dya":"a","limit":1}',
  }))
    t.same(asked(search), { json, fields: null }, `the fields cannot show ${search}, so the form shows JSON`)
})
