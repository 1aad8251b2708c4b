// The forms for commands and questions: their fields come from the schemas in /openapi.json, and what is typed becomes data.
import t from 'tap'
import { z } from 'zod'
import { operations } from '../../src/api/operations/operations.ts'
import {
  type ApiDocument,
  parametersOf,
  queryOfParameters,
  readCommands,
  readQuestions,
  writeData,
} from '../../src/page/command-fields.ts'
import { createDocument } from '../../src/server/openapi-document.ts'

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
  const write = (typed: Readonly<Record<string, string>>): string =>
    writeData(fields, name => typed[name] ?? null)
  t.equal(write({ to: 'a"b', amount: '012.50', note: '', kind: '' }), '{"to":"a\\"b","amount":12.5}')
  t.equal(write({ to: '', amount: '1', isUrgent: 'on' }), '{"to":"","amount":1,"isUrgent":true}')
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
  const asked = (one: typeof top, typed: Readonly<Record<string, string>>, json = ''): string | null => {
    const fields = one?.fields ?? null
    return parametersOf(
      fields,
      new URLSearchParams(queryOfParameters(fields, name => typed[name] ?? '', json)),
    )
  }
  t.equal(asked(since, { day: '2026-03-01', limit: '7' }), '{"day":"2026-03-01","limit":7}')
  t.equal(asked(top, {}, ' {"limit": 3} '), '{"limit": 3}')
  t.equal(asked(top, {}, ''), '{}')
  t.equal(
    parametersOf(null, new URLSearchParams('id=a&note=b')),
    '{"id":"a","note":"b"}',
    'as GET takes them',
  )
  t.equal(parametersOf(null, new URLSearchParams()), null, 'nothing was asked yet')
})
