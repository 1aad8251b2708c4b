// Emmett behind a minimal HTTP server: the bank account as a decider, and the balances as an inline projection.
// Arguments: the port, and the connection string of PostgreSQL.
import { createServer } from 'node:http'
import { json } from 'node:stream/consumers'
import { dumbo, rawSql, sql } from '@event-driven-io/dumbo'
import { DeciderCommandHandler, IllegalStateError, projections } from '@event-driven-io/emmett'
import { getPostgreSQLEventStore, postgreSQLRawSQLProjection } from '@event-driven-io/emmett-postgresql'

type Account = { status: 'unopened' | 'open'; balance: number }
type AccountEvent =
  | { type: 'AccountOpened'; data: { id: string } }
  | { type: 'CustomerDepositedCash'; data: { id: string; amount: number; balance: number } }
type AccountCommand =
  | { type: 'OpenAccount'; data: { id: string } }
  | { type: 'DepositMoney'; data: { id: string; amount: number } }

const [port, connectionString = ''] = process.argv.slice(2)

const initialState = (): Account => ({ status: 'unopened', balance: 0 })
const evolve = (state: Account, event: AccountEvent): Account =>
  event.type === 'AccountOpened' ? { ...state, status: 'open' } : { ...state, balance: event.data.balance }

const handle = DeciderCommandHandler<Account, AccountCommand, AccountEvent>({
  initialState,
  evolve,
  decide({ type, data }, { status, balance }) {
    if (type === 'OpenAccount') return { type: 'AccountOpened', data }
    if (status !== 'open') throw new IllegalStateError('the account is not open')
    return { type: 'CustomerDepositedCash', data: { ...data, balance: balance + data.amount } }
  },
})

const balances = postgreSQLRawSQLProjection<AccountEvent>({
  name: 'balance',
  canHandle: ['AccountOpened', 'CustomerDepositedCash'],
  init: () => [
    rawSql('create table balance (id text primary key, amount integer not null)'),
    rawSql('create index balance_by_amount on balance (amount desc)'),
  ],
  evolve: ({ type, data }) =>
    type === 'AccountOpened'
      ? sql('insert into balance values (%L, 0)', data.id)
      : sql('update balance set amount = amount + %L where id = %L', data.amount, data.id),
})

const store = getPostgreSQLEventStore(connectionString, { projections: projections.inline([balances]) })
await store.schema.migrate()
const database = dumbo({ connectionString })

/** `POST /<id>` executes a command, `GET /<id>` replays an account, and `GET /` sums the read model. */
async function respond(id: string, command: AccountCommand | null): Promise<unknown> {
  if (command !== null) return (await handle(store, id, command)).newState
  if (id !== '') return (await store.aggregateStream(id, { evolve, initialState })).state
  const { rows } = await database.execute.query(rawSql('select coalesce(sum(amount), 0)::integer as total from balance'))
  return rows[0]
}

createServer({ keepAliveTimeout: 72_000 }, async (request, response) => {
  try {
    const command = request.method === 'POST' ? ((await json(request)) as AccountCommand) : null
    response.end(JSON.stringify(await respond(request.url?.slice(1) ?? '', command)))
  } catch (error) {
    response.statusCode = 500
    response.end(String(error))
  }
}).listen(Number(port), '127.0.0.1')
