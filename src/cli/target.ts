// Selects the node that a command talks to: through the socket in --data-dir, by --url, or by --peer.
import { join, resolve } from 'node:path'
import { type Command, Option } from 'commander'
import { controlSocketName } from '../api/http/control-socket.ts'
import { chooseAmong } from '../client/cluster-choice.ts'
import type { HttpTarget } from '../client/http-calls.ts'
import { openLightPool } from '../client/light-pool.ts'
import type { PeerClient } from '../client/peer-client.ts'
import { executeRetrying } from '../client/retrying.ts'
import { type ControlClient, type ControlOptions, createRouteClient } from '../client/route-client.ts'
import { GlynError, isGlynError } from '../core/errors.ts'
import { withoutLogin } from '../core/text/without-secrets.ts'
import { connectionValues } from '../options/text-values.ts'
import { collect } from './arguments/parse-arguments.ts'
import { type Io, writeLine } from './io.ts'
import { findPath } from './settings/clean-value.ts'
import { readSettings } from './settings/read-settings.ts'
import { readClientTls, readSecret, readToken } from './settings/secret-files.ts'
import { sourcesOf } from './settings/sources-of.ts'

export interface TargetFlags {
  readonly dataDir?: readonly string[]
  readonly url?: readonly string[]
  readonly peer?: string
  readonly config?: string
  readonly httpTokenFile?: string
  readonly clientCert?: string
  readonly clientKey?: string
  readonly scope?: string
  readonly secretFile?: string
  readonly json?: boolean
}

/** The heading in `--help` of the options that select a node. */
export const connectionHeading = 'Connection options:'

function addConnectionOptions(command: Command, options: readonly Option[]): Command {
  for (const option of options) command.addOption(option.helpGroup(connectionHeading))
  return command
}

/** Adds `--data-dir`, `--url` and their related options. */
export const addTargetOptions = (command: Command): Command =>
  addConnectionOptions(command, [
    new Option(
      '--data-dir <dir>',
      'connect to the local node with this data directory (default: ./data)',
    ).argParser(collect),
    new Option('--url <url>', 'connect to the HTTP API at this URL').argParser(collect),
    new Option(
      '--http-token-file <file>',
      'with --url: the file with the access token; or set GLYN_HTTP_TOKEN',
    ),
    new Option('--client-cert <file>', 'with --url: a client certificate, instead of an access token'),
    new Option('--client-key <file>', 'the private key of --client-cert'),
    new Option('--config <dir>', 'the directory with glyn.yaml (default: ./config)'),
  ])

/** How long a batch waits for one address before it lets the next one name its cluster. */
const firstAnswerMs = 2000

/** Adds `--peer` and the options for joining the mesh, for commands that any member can serve. */
export const addPeerOptions = (command: Command): Command =>
  addConnectionOptions(command, [
    new Option(
      '--peer <address>',
      'connect to the cluster through this member, such as node-1:4001 or wss://example.org/glyn',
    ),
    new Option('--scope <scope>', 'with --peer: the scope of the cluster (default: default)'),
    new Option('--secret-file <file>', 'with --peer: the file with the cluster secret'),
  ])

/** Returns each node that the flags name, and at least one. Throws INVALID_ARGUMENT for conflicting flags. */
async function findNodes(io: Io, flags: TargetFlags): Promise<HttpTarget[]> {
  const { urls, dataDirectories, tokenFile, cert, key } = findTargets(io, flags)
  const isNamed = urls.length > 0 || flags.dataDir !== undefined || Boolean(io.env['GLYN_DATA_DIR'])
  // The local node may belong to another cluster than the peer. With --json, stderr holds only JSON.
  if (io.env['GLYN_PEER'] && !isNamed && flags.json !== true) {
    const text = `warning: this command needs a specific node, so it ignores GLYN_PEER and uses ${dataDirectories.join()}. Name another node with --data-dir or --url`
    await writeLine(io.stderr, text)
  }
  const token = await readToken(io, tokenFile)
  const tls = urls.length === 0 ? undefined : await readClientTls(io, { cert, key })
  const cluster = chooseAmong(urls)
  const toTarget = async (url: string): Promise<HttpTarget> => {
    const sent =
      token === undefined && tls === undefined
        ? await (await import('./settings/generated-token.ts')).findGeneratedToken(url)
        : token
    return { url, cluster, ...(sent === undefined ? {} : { token: sent }), ...(tls && { tls }) }
  }
  return [
    ...dataDirectories.map(folder => ({
      socketPath: join(resolve(io.cwd, findPath(folder, io)), controlSocketName),
    })),
    ...(await Promise.all(urls.map(toTarget))),
  ]
}

/**
 * Opens the clients of a batch, which sends to all of them at once. Asking them in order first gives the batch its cluster,
 * so that a node of another one refuses its commands.
 */
export async function openClientsOfOneCluster(io: Io, flags: TargetFlags): Promise<ControlClient[]> {
  const { createControlClient } = await import('../client/control-client.ts')
  const clients = (await findNodes(io, flags)).map(node => createControlClient(node))
  const { urls } = findTargets(io, flags)
  for (const client of urls.length > 1 ? clients.slice(-urls.length) : []) {
    try {
      await client.call({ method: 'GET', path: '/healthz', timeoutMs: firstAnswerMs })
      break
    } catch (error) {
      // The commands report the failure of an address.
      if (!isGlynError(error)) throw error
    }
  }
  return clients
}

/** Throws INVALID_ARGUMENT if the flags name several nodes. */
async function findNode(io: Io, flags: TargetFlags): Promise<HttpTarget> {
  const [node, ...more] = await findNodes(io, flags)
  if (node !== undefined && more.length === 0) return node
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${more.length + 1} nodes are named, but this command connects to only one`,
  )
}

/** Opens a client for many calls to the one node that the flags name. */
export async function openControlClient(
  io: Io,
  flags: TargetFlags,
  options?: ControlOptions,
): Promise<ControlClient> {
  const { createControlClient } = await import('../client/control-client.ts')
  return createControlClient(await findNode(io, flags), options)
}

const openLightClient = async (io: Io, flags: TargetFlags): Promise<ControlClient> =>
  createRouteClient({ ...(await findNode(io, flags)), openPool: openLightPool })

type Use<Client> = (client: Client) => Promise<void>

async function closingAfter<Client extends Pick<PeerClient, 'close'>>(
  call: Use<Client>,
  client: Client,
): Promise<void> {
  try {
    await call(client)
  } finally {
    await client.close()
  }
}

/** Runs the call with the one node named by the flags, and closes the connection afterwards. */
export const withControlClient = async (
  io: Io,
  flags: TargetFlags,
  call: Use<ControlClient>,
): Promise<void> => closingAfter(call, await openLightClient(io, flags))

/** Like {@link withControlClient}, for a command that makes a call for each aggregate or event. */
export const withPooledClient = async (io: Io, flags: TargetFlags, call: Use<ControlClient>): Promise<void> =>
  closingAfter(call, await openControlClient(io, flags, { batch: true }))

/** Like {@link withControlClient}, but also accepts `--peer`. */
export const withMemberClient = async (
  io: Io,
  flags: TargetFlags,
  call: Use<ControlClient | PeerClient>,
): Promise<void> => closingAfter(call, (await openPeer(io, flags)) ?? (await openLightClient(io, flags)))

/** Like {@link withMemberClient}, but retries commands until their outcome is known or they time out. */
export const withRetryingClient = async (
  io: Io,
  flags: TargetFlags,
  call: Use<ControlClient | PeerClient>,
  onRetry: (error: Error) => void = () => {},
): Promise<void> =>
  closingAfter(call, (await openPeer(io, flags)) ?? retrying(await openLightClient(io, flags), onRetry))

const retrying = (client: ControlClient, onRetry: (error: Error) => void): ControlClient => ({
  ...client,
  execute: executeRetrying(client.execute, { onRetry, onSilence: client.onSilence }),
})

/** Returns null if no peer is configured. */
export async function openPeer(io: Io, flags: TargetFlags): Promise<PeerClient | null> {
  if (flags.dataDir !== undefined || flags.url !== undefined) {
    if (flags.peer === undefined) return null
    throw new GlynError('INVALID_ARGUMENT', '--peer cannot be combined with --data-dir or --url')
  }
  const asked = [['peer', 'scope', 'secret-file'], sourcesOf(io, flags)] as const
  const { settings } =
    (flags.peer ?? io.env['GLYN_PEER']) === undefined
      ? readSettings(connectionValues, ...asked)
      : (await import('./settings/settings.ts')).loadSettings(...asked)
  const { peer, scope } = settings
  if (peer === undefined) return null
  const secret = await readSecret(io, settings['secret-file'])
  const { startPeerClient } = await import('../client/start-peer-client.ts')
  const { createStderrLog } = await import('./output/stderr-log.ts')
  const log = createStderrLog(io, { level: 'warn' })
  return await startPeerClient({ peer, scope, log, ...(secret === undefined ? {} : { secret }) })
}

/** Whether the flags name a node by its data directory, so that its files are on this machine. */
export function isLocalNode(io: Io, flags: TargetFlags): boolean {
  if (flags.dataDir !== undefined) return true
  const { peer } = readSettings(
    connectionValues,
    ['peer'],
    sourcesOf(io, { ...flags, peer: undefined }),
  ).settings
  return (flags.peer ?? peer) === undefined && findTargets(io, flags).urls.length === 0
}

function findTargets(io: Io, flags: TargetFlags) {
  const sources = sourcesOf(io, { ...flags, dataDir: undefined, url: undefined })
  const { settings } = readSettings(
    connectionValues,
    ['data-dir', 'url', 'http-token-file', 'client-cert', 'client-key'],
    sources,
  )
  const caller = {
    tokenFile: settings['http-token-file'],
    cert: settings['client-cert'],
    key: settings['client-key'],
  }
  // Flags override both settings. Between the settings, `url` takes precedence.
  if (flags.dataDir !== undefined || flags.url !== undefined) {
    return { dataDirectories: flags.dataDir ?? [], urls: (flags.url ?? []).map(withoutLogin), ...caller }
  }
  if (settings.url !== undefined)
    return { dataDirectories: [], urls: [withoutLogin(settings.url)], ...caller }
  return { dataDirectories: [settings['data-dir']], urls: [], ...caller }
}
