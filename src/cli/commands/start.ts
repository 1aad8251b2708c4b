// `start` and `dev` run a node until it receives a stop signal.

import { execFile } from 'node:child_process'
import { flushCompileCache } from 'node:module'
import { join, resolve } from 'node:path'
import { Command } from 'commander'
import { controlSocketName } from '../../api/http/control-socket.ts'
import type { NodeApi } from '../../api/node-api.ts'
import { isLoopback } from '../../core/access/loopback.ts'
import { howToRegroup } from '../../core/aggregate/grouping.ts'
import { GlynError } from '../../core/errors.ts'
import { faultOf } from '../../core/failures/faults.ts'
import type { Log } from '../../core/log.ts'
import { hints } from '../../core/text/terminal-hints.ts'
import { nodeDefaults } from '../../options/node-defaults.ts'
import type { NodeOptions, WebOptions } from '../../options/node-options.ts'
import {
  type NodeSettingName,
  nodeFlags,
  nodeSettingNames,
  optionsFromSettings,
} from '../../options/node-settings.ts'
import { settingGroups } from '../../options/option-row.ts'
import { webListenerOf } from '../../options/web-listener-of.ts'
import { openLocalSecret } from '../../platform/local-secret.ts'
import { installResolveHook } from '../../plugin/resolve-hook.ts'
import { type ServedNode, serveNode } from '../../server/serve-node.ts'
import type { TlsFiles } from '../../server/tls-files.ts'
import { exitProcess } from '../exit/exit-process.ts'
import type { CommandContext, Io } from '../io.ts'
import { addressToOpen, announceReady } from '../output/announce-ready.ts'
import { createStderrLog } from '../output/stderr-log.ts'
import { developmentToken } from '../settings/development-token.ts'
import { deriveToken, type TokenFiles, writeTokenFiles } from '../settings/generated-token.ts'
import { readSecret, readToken } from '../settings/secret-files.ts'
import { type LoadedSettings, loadSettings } from '../settings/settings.ts'
import { sourcesOf } from '../settings/sources-of.ts'

const examples = `
Examples:
  # Start a single node
  $ glyn-node start --topic bank_events

  # Join a cluster through one of its members
  $ glyn-node start --topic bank_events --data-dir ./node-2 --bootstrap 127.0.0.1:4001

  # Form a cluster of three machines; use this command on each, and for restarts
  $ glyn-node start --topic bank_events --listen 0.0.0.0:4001 --secret-file swarm.key --bootstrap nodes:4001 --expect 3

  # Serve the HTTP API and the dashboard
  $ glyn-node start --topic bank_events --http 127.0.0.1:8080

  # Serve a web application: its page, its routes and its users' API
  $ glyn-node start --topic bank_events --users --web 0.0.0.0:3000 --web-static dist

  # Keep the log in PostgreSQL; the same command starts the next node
  $ GLYN_STORE='postgres://bank:secret@db.example/bank' glyn-node start --topic bank_events

With an empty data directory, the node forms a new cluster, unless you pass
--bootstrap or --expect. With --bootstrap, it retries until it has joined. A
data directory that belongs to a cluster always rejoins that cluster. With a
database in --store, the node finds its cluster there, or forms it there.

Without --secret-file, only nodes and clients of your own account can connect.
Without an access token, --http gets one, which is in <data-dir>/http-token.

Stop the node with Ctrl-C or SIGTERM. It transfers its leaderships first.

You can also set these options as GLYN_* variables or in glyn.yaml. See
docs/reference/settings.md.`

const devExamples = `
Examples:
  $ glyn-node dev
  $ glyn-node dev --http 127.0.0.1:8080

  # Start with an empty history each time
  $ glyn-node dev --store memory

\`dev\` takes the same options as \`start\`. It also reloads aggregates, handlers,
activities and process managers when you save their files. Queries, routes and
users.ts are always reloaded. Aggregates whose code has changed are replayed,
and an event that the new code cannot read is reported with its file and line.

On loopback, \`dev\` needs no access token, and refuses requests through a proxy.
With --users, \`dev\` signs users in without an identity provider, and prints an
access token for the dashboard. It keeps that token in <data-dir>/dev-token.
See docs/connect/users.md.`

/** The terminal and npx may both forward one Ctrl-C, so a second signal within this time is a duplicate. */
const sameSignalMs = 1000
const notifyMsMax = 10_000

type StartSettings = LoadedSettings<NodeSettingName>

/** The factory that `start` creates its node with. Tests inject their own. */
export type CreateNode = (options: NodeOptions) => Promise<NodeApi>

const createRealNode: CreateNode = async options => {
  installResolveHook()
  return (await import('../../node/create-node.ts')).createNodeForCli(options)
}

/** Creates `start` or `dev`. With `dev`, the node reloads changed files. */
export function createStartCommand(
  { io, setExitCode }: CommandContext,
  createNode: CreateNode = createRealNode,
  name: 'start' | 'dev' = 'start',
): Command {
  const collect = (value: string, before: readonly string[] = []): string[] => [
    ...before,
    ...value.split(',').map(part => part.trim()),
  ]
  const isDev = name === 'dev'
  const command = new Command(name).description(
    isDev ? 'Runs a node for development, and reloads your code when it changes.' : 'Runs a node.',
  )
  for (const heading of settingGroups) {
    command.optionsGroup(`${heading} options:`)
    for (const { usage, description, value } of nodeFlags.filter(({ group }) => group === heading)) {
      if (value?.isList === true) command.option(usage, description, collect)
      else command.option(usage, description)
    }
  }
  for (const { usage } of nodeFlags.filter(({ group }) => group === null))
    command.addOption(command.createOption(usage).hideHelp())
  return command
    .optionsGroup('Options:')
    .option('--json', 'print the ready line as JSON')
    .addHelpText('after', isDev ? devExamples : examples)
    .action(async (flags: { readonly json?: boolean; readonly dataDir?: string }) => {
      const loaded = loadSettings(nodeSettingNames, sourcesOf(io, flags))
      const { json: isJson = false, dataDir: dataDirectoryFlag } = flags
      setExitCode(await runNode(io, { loaded, isJson, isDev, dataDirectoryFlag, createNode }))
    })
}

async function runNode(
  io: Io,
  run: {
    readonly loaded: StartSettings
    readonly isJson: boolean
    readonly isDev: boolean
    readonly dataDirectoryFlag: string | undefined
    readonly createNode: CreateNode
  },
): Promise<number> {
  const { settings, configDirectory } = run.loaded
  const log = createStderrLog(io, { level: settings['log-level'] })
  const secret = await readSecret(io, settings['secret-file'])
  const nextSecret = await readSecret(io, settings['next-secret-file'], 'next-secret-file')
  const configured = await readToken(io, settings['http-token-file'])
  const dataDirectory = resolve(io.cwd, settings['data-dir'])
  // A node with users has no anonymous access, so a developer needs a token for the dashboard.
  const printed =
    run.isDev &&
    settings.users &&
    configured === undefined &&
    isLoopback(splitHostPort(settings.http ?? '').host)
      ? await developmentToken(dataDirectory)
      : undefined
  const tls = tlsFilesOf(io, settings)
  const web = webOptionsOf(io, settings)
  const generated =
    run.isDev || settings.http === undefined || configured !== undefined
      ? undefined
      : deriveToken(secret ?? (await openLocalSecret(dataDirectory)), settings)
  const token = configured ?? printed ?? generated
  const { unknownVariables, notes } = run.loaded
  for (const note of notes) log.warn({}, note)
  if (unknownVariables.length > 0)
    log.warn({ variables: unknownVariables }, 'ignoring GLYN_* variables that are not settings')
  if (configDirectory === null) {
    log.warn(
      {},
      'no config directory was found, so no aggregates or queries are loaded. Create one with `glyn-node init`, or name one with --config',
    )
  }
  const end = createEnd(io, log)
  const unguard = guardProcess(log, error => end.fail(error))
  let served: ServedNode<NodeApi> | null = null
  let tokenFiles: TokenFiles | undefined
  const keepToken = async (url: string | null): Promise<void> => {
    if (generated !== undefined && url !== null)
      tokenFiles ??= await writeTokenFiles(generated, dataDirectory, addressToOpen(url))
  }
  try {
    const options: NodeOptions = {
      ...(await optionsWithStore(io, run.loaded)),
      dataDirectory: settings.store === 'memory' ? null : dataDirectory,
      configDirectory,
      ...(tls === undefined ? {} : { listenTls: { cert: tls.cert, key: tls.key } }),
      ...(web === undefined ? {} : { web }),
    }
    const secretFiles = (['secret-file', 'next-secret-file', 'http-token-file'] as const).map(name => [
      `the file of --${name}`,
      settings[name] && resolve(io.cwd, settings[name]),
    ])
    io.stopDelayMs = options.stopDelayMs
    served = await serveNode({
      server: {
        socketPath: join(dataDirectory, controlSocketName),
        log,
        web: webListenerOf({ ...options, dataDirectory }, Object.fromEntries(secretFiles)),
        origins: settings['http-origin'],
        ticketOrigins: settings['http-ticket-origin'],
        users: settings.users ? (run.isDev ? 'development' : 'production') : undefined,
        accessLog: settings['access-log'],
        keepAliveMs: settings['http-keep-alive'],
        ...(settings.http === undefined
          ? {}
          : {
              tcp: {
                ...splitHostPort(settings.http),
                ...(token === undefined ? {} : { token }),
                nextToken: generated && nextSecret && deriveToken(nextSecret, settings),
                ...(tls === undefined ? {} : { tls }),
              },
            }),
      },
      signal: end.signal,
      stopDelayMs: options.stopDelayMs,
      // The node may be waiting for disk space. The second attempt reports a lasting failure.
      onListening: url => keepToken(url).catch(() => {}),
      create: ({ signal, onProgress, ...ofServer }) =>
        run.createNode({
          ...options,
          ...(run.isDev ? { reload: true } : {}),
          ...(secret === undefined ? {} : { secret }),
          ...(nextSecret === undefined ? {} : { nextSecret }),
          ownProcess: true,
          ...ofServer,
          log,
          signal,
          onFatal: error => end.fail(error),
          onLeft: () => end.leave(),
          onProgress(text) {
            log.info(hints({ subject: 'node', isStart: true }), text)
            onProgress(text)
          },
        }),
    })
    const { node, socketPath, url } = served
    await keepToken(url)
    await announceReady(io, node, {
      topic: settings.topic,
      socketPath,
      url,
      configDirectory,
      dataDirectoryFlag: run.dataDirectoryFlag,
      isDev: run.isDev,
      web: served.web,
      token: printed,
      tokenFiles,
      isJson: run.isJson,
      isLog: options.store !== undefined,
    })
    notifySystemd(io, log)
    // Otherwise the compile cache would be saved only when the process exits normally.
    flushCompileCache()
    warnOfIgnoredSettings(log, node, run.loaded).catch((error: unknown) => {
      log.debug(
        { error: String(error) },
        'node: could not compare the local settings with those of the cluster',
      )
    })
    return await end.promise
  } catch (error) {
    // A stop signal arrived while the node was still starting.
    if (end.signal.aborted && end.failure() === null) return 0
    throw end.failure() ?? error
  } finally {
    // A failed final copy makes `close` throw.
    try {
      await served?.close()
    } finally {
      await tokenFiles?.withdraw()
      unguard()
      end.forget()
    }
  }
}

/** Reports readiness to a `Type=notify` unit. It runs systemd-notify because Node.js lacks Unix datagram sockets. */
function notifySystemd({ env }: Io, log: Log): void {
  if (env['NOTIFY_SOCKET'] === undefined) return
  execFile('systemd-notify', ['--ready'], { env, timeout: notifyMsMax }, error => {
    if (error !== null)
      log.warn(
        { error: String(error), fault: faultOf(error) },
        'could not notify systemd that this node is ready',
      )
  })
}

/** Warns about local values that differ from cluster-wide settings, which take precedence. */
async function warnOfIgnoredSettings(
  log: Log,
  node: NodeApi,
  { settings, explicit }: StartSettings,
): Promise<void> {
  const { cluster } = await node.status()
  const warnIfDifferent = (name: string, values: readonly [unknown, unknown], advice: string): void => {
    if (values[0] !== values[1])
      log.warn({}, `${name} is ${values[0]} here and ${values[1]} in the cluster: ${advice}`)
  }
  if (explicit.includes('partitions'))
    warnIfDifferent(
      'partitions',
      [settings.partitions, cluster.partitions],
      `the value here applies only to a new cluster. Set it to ${cluster.partitions}, or change the cluster ${howToRegroup(`--partitions ${settings.partitions}`)}`,
    )
  if (explicit.includes('replicas'))
    warnIfDifferent(
      'replicas',
      [settings.replicas, cluster.replicas],
      `glyn-node settings replicas=${settings.replicas} changes it for all members`,
    )
  const after = settings['replace-after']
  if (after !== undefined)
    warnIfDifferent(
      'replace-after',
      [`${after / 1000}s`, `${cluster.replaceAfterMs / 1000}s`],
      `glyn-node settings replace-after=${after / 1000}s changes it for all members`,
    )
}

async function optionsWithStore(
  { cwd }: Io,
  { settings, explicit, fromFile }: StartSettings,
): Promise<NodeOptions> {
  const options = optionsFromSettings(settings)
  if (settings.store === 'sqlite' || settings.store === 'memory') return options
  const { openStore } = await import('../../platform/open-store.ts')
  const store = await (await import('../../node/store-from-text.ts')).storeFromText(settings.store, cwd)
  const keys =
    settings['keys-store'] === undefined ? {} : { keysStore: await openStore(settings['keys-store'], cwd) }
  // A log refuses `replicas`, so its default must not count as a choice. `init` writes that default into glyn.yaml.
  const isChosen = fromFile.includes('replicas')
    ? settings.replicas !== nodeDefaults.replicas
    : explicit.includes('replicas')
  const { replicas: _, ...withoutReplicas } = options
  return { ...(isChosen ? options : withoutReplicas), store, ...keys }
}

interface End {
  /** Aborted by the first stop signal or by a failure. */
  readonly signal: AbortSignal
  /** Resolves with the exit code, or rejects with the failure. */
  readonly promise: Promise<number>
  fail(error: unknown): void
  /** Stops with exit code 0 because the node has left its cluster. */
  leave(): void
  failure(): unknown
  forget(): void
}

function createEnd(io: Io, log: Log): End {
  const stop = new AbortController()
  let failure: unknown = null
  let firstAt: number | null = null
  let settle: { resolve(code: number): void; reject(error: unknown): void }
  const promise = new Promise<number>((resolve, reject) => {
    settle = { resolve, reject }
  })
  promise.catch(() => {})
  const forget = io.onStopSignal(signal => {
    const now = performance.now()
    if (firstAt === null) {
      firstAt = now
      stop.abort(new GlynError('SHUTTING_DOWN', `stopped by ${signal}`))
      settle.resolve(0)
    } else if (now - firstAt > sameSignalMs) {
      log.warn({}, `exiting immediately after a second ${signal}; acknowledged commands are safe on disk`)
      exitProcess(1)
    }
  })
  return {
    signal: stop.signal,
    promise,
    forget,
    failure: () => failure,
    leave() {
      stop.abort(new GlynError('SHUTTING_DOWN', 'this node has left the cluster'))
      settle.resolve(0)
    },
    fail(error) {
      failure ??= error
      stop.abort(error)
      settle.reject(error)
    },
  }
}

/** Returns undefined without TLS. Throws INVALID_CONFIGURATION if the TLS settings are incomplete. */
function tlsFilesOf(io: Io, settings: StartSettings['settings']): TlsFiles | undefined {
  const [cert, key, clientCa] = (['http-cert', 'http-key', 'http-client-ca'] as const).map(name => {
    const file = settings[name]
    return file === undefined ? undefined : resolve(io.cwd, file)
  })
  if (cert !== undefined && key !== undefined)
    return { cert, key, ...(clientCa === undefined ? {} : { clientCa }) }
  if (cert === undefined && key === undefined && clientCa === undefined) return undefined
  const missing = cert === undefined ? 'http-cert' : 'http-key'
  throw new GlynError(
    'INVALID_CONFIGURATION',
    `${missing} is missing; TLS needs --http-cert and --http-key, and --http-client-ca only with them`,
  )
}

/** Returns undefined without `--web`. Throws INVALID_CONFIGURATION if its settings are incomplete. */
function webOptionsOf(io: Io, settings: StartSettings['settings']): WebOptions | undefined {
  const { web, 'web-static': folder, 'web-cert': cert, 'web-key': key } = settings
  const trustedProxies = settings['web-trusted-proxy']
  if ((web ?? folder ?? cert ?? key ?? trustedProxies[0]) === undefined) return undefined
  if (web === undefined || (cert === undefined) !== (key === undefined))
    throw new GlynError(
      'INVALID_CONFIGURATION',
      `${web === undefined ? 'web' : cert === undefined ? 'web-cert' : 'web-key'} is missing; the options of the public listener need --web, and TLS needs --web-cert and --web-key`,
    )
  const keepAliveMs = settings['http-keep-alive']
  return {
    ...splitHostPort(web),
    trustedProxies,
    accessLog: settings['access-log'],
    ...(keepAliveMs !== undefined && { keepAliveMs }),
    ...(folder !== undefined && { static: resolve(io.cwd, folder) }),
    ...(cert && key && { tls: { cert: resolve(io.cwd, cert), key: resolve(io.cwd, key) } }),
  }
}

function splitHostPort(text: string): { host: string; port: number } {
  const index = text.lastIndexOf(':')
  return { host: text.slice(0, index).replace(/^\[|\]$/g, ''), port: Number(text.slice(index + 1)) }
}

// An uncaught exception stops the node with a message, unless it comes from a broken stream.

/**
 * libp2p may write to a stream just as its connection breaks, and throw where no caller can catch the error. The
 * connection is lost either way, and the dialer reconnects.
 */
const isBrokenStream = (error: unknown): boolean =>
  error instanceof Error && ['StreamStateError', 'StreamResetError', 'StreamClosedError'].includes(error.name)

/** Installs the handler for uncaught exceptions and returns a function that removes it. */
function guardProcess(log: Log, fail: (error: unknown) => void): () => void {
  const guard = (error: unknown): void => {
    const fields = { error: String(error), stack: error instanceof Error ? error.stack : undefined }
    if (isBrokenStream(error)) {
      log.warn(fields, 'mesh: a stream broke during a write; reconnecting')
      return
    }
    log.error(fields, 'node: uncaught exception; stopping')
    fail(error)
  }
  process.on('uncaughtException', guard)
  return () => process.off('uncaughtException', guard)
}
