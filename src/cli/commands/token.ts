// `token` manages the access tokens and permissions of the HTTP API.
import { Command } from 'commander'
import { suggesting } from '../../api/suggest.ts'
import type { TokenStatus } from '../../api/tokens-api.ts'
import { checkMoment } from '../../time/moment.ts'
import { asCalled } from '../as-called.ts'
import { type CommandContext, createPaint, write, writeJson, writeLine } from '../io.ts'
import { formatTable } from '../table.ts'
import { addTargetOptions, type TargetFlags, withControlClient } from '../target.ts'

const examples = `
Examples:
  $ glyn-node token create billing --may 'execute bank_account/* DepositMoney' --may 'query balance' --expires 90d
  $ glyn-node token create prometheus --may metrics > prometheus.token
  $ glyn-node token allow billing 'events bank_account/*'
  $ glyn-node token revoke billing
  $ glyn-node token list

A caller sends its token as "authorization: Bearer <token>"; glyn-node takes it from GLYN_HTTP_TOKEN or --http-token-file. All
members know a new token at once, and refuse one that is revoked.

Rights: a verb, and what it is about. * stands for any characters; what is left out may be anything.
  execute <type>/<id> <command>   send commands              publish <type>      send messages to queries
  load <type>/<id>                read states                metrics             read /metrics
  events <type>/<id>              read and follow events     status              see how the cluster is
  append <type>/<id>              store given events         operate             change the cluster, queries, consumers
  query <name> <question>         ask queries                forget              erase personal data
  sql <name>                      read read models with SQL  *                   everything, tokens included
  consume <name>                  work for a consumer        delete <type>/<id>  delete aggregates`

type TokenFlags = TargetFlags & { readonly json?: boolean }

export function createTokenCommand({ io }: CommandContext): Command {
  const token = new Command('token')
    .description('Creates, lists and revokes tokens of the HTTP API, each with its own rights.')
    .option('--json', 'one JSON value')
    .addHelpText('after', examples)
  addTargetOptions(token)
  const collect = (value: string, before: readonly string[] = []): string[] => [...before, value]

  token
    .command('create')
    .description('Creates a token and prints it. Nobody can see it again.')
    .argument('<name>', 'who gets it; events of its commands have the name')
    .requiredOption('--may <right>', "such as 'query balance'; several times", collect)
    .option(
      '--expires <time>',
      'after which time, such as 12h or 90d; or when, such as 2030-01-31 (default: never)',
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
        await writeLine(io.stderr, `${describe(created)}; this is the only time that its token is shown`)
      })
    })

  token
    .command('list')
    .description('Lists the tokens, without what makes them one.')
    .action(async (_: object, command: Command) => {
      const flags = command.optsWithGlobals<TokenFlags>()
      await withControlClient(io, flags, async client => {
        const tokens = await client.tokens.list()
        if (flags.json === true) return await writeJson(io.stdout, tokens)
        if (tokens.length === 0)
          return await writeLine(io.stdout, asCalled(io, 'no tokens; glyn-node token create makes one'))
        const paint = createPaint(io, io.stdout)
        const rows = tokens.map(({ name, may, created, expires }) => {
          const isOver = expires !== null && Date.parse(expires) <= Date.now()
          return [name, may, created, isOver ? paint('red', `${expires} (over)`) : (expires ?? 'never')]
        })
        await write(io.stdout, formatTable(io, ['name', 'may', 'created', 'expires'], rows))
      })
    })

  token
    .command('allow')
    .description('Gives more rights to a token.')
    .argument('<name>', 'as `glyn-node token list` shows it')
    .argument('<right...>', "such as 'query balance'")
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
    .description('Revokes a token: it opens nothing any more, on any node, and its streams end.')
    .argument('<name>', 'as `glyn-node token list` shows it')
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

const msOf: Readonly<Record<string, number>> = { m: 60_000, h: 3_600_000, d: 86_400_000 }

function parseExpires(text: string): string {
  const [, count, unit = ''] = /^(\d{1,5})([mhd])$/.exec(text) ?? []
  const allowed = 'a time from now such as 12h or 90d, or a date such as 2030-01-31'
  const timeMs =
    count === undefined
      ? checkMoment('--expires', text, allowed)
      : Date.now() + Number(count) * (msOf[unit] ?? 0)
  return new Date(timeMs).toISOString()
}
