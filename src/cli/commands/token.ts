// `token` manages the access tokens and permissions of the HTTP API.
import { Command } from 'commander'
import type { TokenStatus } from '../../api/access/tokens-api.ts'
import { suggesting } from '../../api/input/suggest.ts'
import { durationMs } from '../../core/text/delay.ts'
import { checkMoment, latestMomentMs } from '../../time/moment.ts'
import { collect } from '../arguments/parse-arguments.ts'
import { type CommandContext, createPaint, write, writeJson, writeLine } from '../io.ts'
import { formatTable } from '../output/table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node token create billing --may 'execute bank_account/* DepositMoney' --may 'query balance' --expires 90d
  $ glyn-node token create prometheus --may metrics > prometheus.token
  $ glyn-node token allow billing 'events bank_account/*'
  $ glyn-node token revoke billing
  $ glyn-node token list

A client sends its access token as "authorization: Bearer <token>". The CLI
reads it from GLYN_HTTP_TOKEN or --http-token-file. Creating or revoking a token
takes effect on all members.

A permission is a verb, optionally followed by what it applies to. * matches any
characters, and an omitted part matches everything. See
docs/operate/access-tokens.md.

  execute <type>/<id> <command>  send commands
  load <type>/<id>               read states
  events <type>/<id>             read and follow events
  append <type>/<id>             append events directly
  delete <type>/<id>             delete aggregates
  query <name> <question>        ask queries
  sql <name>                     read a read model with SQL
  consume <name>                 run a worker for a consumer
  publish <type>                 send messages to queries
  metrics                        read /metrics
  status                         read the status of the cluster
  operate                        change the cluster, queries and consumers
  forget                         erase personal data
  *                              everything, including managing tokens`

type TokenFlags = TargetFlags & { readonly json?: boolean }

export function createTokenCommand({ io }: CommandContext): Command {
  const token = new Command('token')
    .description('Creates, lists and revokes the access tokens of the HTTP API.')
    .option('--json', 'print the result as JSON')
    .addHelpText('after', examples)
  addTargetOptions(token)

  token
    .command('create')
    .description('Creates an access token and prints it. It cannot be shown again.')
    .argument('<name>', 'the name of the client, which is recorded in the events of its commands')
    .requiredOption('--may <permission>', "a permission, such as 'query balance'; repeatable", collect)
    .option(
      '--expires <time>',
      'a lifetime such as 12h or 90d, or a date such as 2030-01-31 (default: never)',
    )
    .action(async (name: string, _: object, command: Command) => {
      const { may, expires, json, ...flags } = command.optsWithGlobals<
        TokenFlags & { readonly may: readonly string[]; readonly expires?: string }
      >()
      await withControlClient(io, flags, async client => {
        const created = await client.tokens.create(name, {
          may,
          ...(expires === undefined ? {} : { expires: parseExpires(expires) }),
        })
        if (json === true) return await writeJson(io.stdout, created)
        // Only the token goes to stdout, so that it can be redirected to a file.
        await writeLine(io.stdout, created.token)
        await writeLine(io.stderr, `${describe(created)}; save the token now, because it is not shown again`)
      })
    })

  token
    .command('list')
    .description('Lists the access tokens and their permissions, without the secrets.')
    .action(async (_: object, command: Command) => {
      const flags = command.optsWithGlobals<TokenFlags>()
      await withControlClient(io, flags, async client => {
        const tokens = await client.tokens.list()
        if (flags.json === true) return await writeJson(io.stdout, tokens)
        if (tokens.length === 0)
          return await writeLine(io.stdout, 'no tokens; glyn-node token create adds one')
        const paint = createPaint(io, io.stdout)
        const rows = tokens.map(({ name, may, created, expires }) => {
          const isOver = expires !== null && Date.parse(expires) <= Date.now()
          return [name, may, created, isOver ? paint('red', `${expires} (expired)`) : (expires ?? 'never')]
        })
        await write(io.stdout, formatTable(io, ['name', 'may', 'created', 'expires'], rows))
      })
    })

  token
    .command('allow')
    .description('Adds permissions to an access token.')
    .argument('<name>', 'the name of the access token')
    .argument('<permission...>', "the permissions, such as 'query balance'")
    .action(async (name: string, may: readonly string[], _: object, command: Command) => {
      const flags = command.optsWithGlobals<TokenFlags>()
      await withControlClient(io, flags, async client => {
        const changed = await suggesting({ ENTITY_NOT_FOUND: name }, client.tokens.allow(name, may))
        if (flags.json === true) await writeJson(io.stdout, changed)
        else await writeLine(io.stdout, describe(changed))
      })
    })

  token
    .command('revoke')
    .description('Revokes an access token on all nodes, and closes its streams.')
    .argument('<name>', 'the name of the access token')
    .action(async (name: string, _: object, command: Command) => {
      const flags = command.optsWithGlobals<TokenFlags>()
      await withControlClient(io, flags, async client => {
        await suggesting({ ENTITY_NOT_FOUND: name }, client.tokens.revoke(name))
        if (flags.json === true) await writeJson(io.stdout, { revoked: name })
        else await writeLine(io.stdout, `revoked ${name}`)
      })
    })
  return token
}

const describe = ({ name, may, expires }: TokenStatus): string =>
  `${name} may ${may.join(', ')}${expires === null ? '' : `, until ${expires}`}`

function parseExpires(text: string): string {
  const fromNowMs = Date.now() + durationMs(text)
  const allowed = 'a time from now such as 12h or 90d, or a date such as 2030-01-31'
  const timeMs = fromNowMs <= latestMomentMs ? fromNowMs : checkMoment('--expires', text, allowed)
  return new Date(timeMs).toISOString()
}
