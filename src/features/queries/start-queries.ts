// The queries of a node: the files of the config directory and those given in code, fed from the node's feed.
import { join } from 'node:path'
import { checkPositive } from '../../api/check-arguments.ts'
import type { QueriesApi } from '../../api/queries-api.ts'
import { entryPointUrl } from '../../core/entry-points.ts'
import { formerNames, passesStored, toStoredFilter } from '../../core/event-filter.ts'
import type { QueryMessage } from '../../core/query-message.ts'
import type { StoredEvent } from '../../core/record.ts'
import type { CompleteNodeOptions } from '../../node/node-options.ts'
import type { NodeParts } from '../../node/node-parts.ts'
import type { NodePorts } from '../../node/node-ports.ts'
import type { DataDirectory } from '../../platform/data-directory.ts'
import { isTracing, traceBatch } from '../../platform/tracing.ts'
import { decryptingFeed } from '../../readers/decrypt-events.ts'
import { loadQueries } from '../../readers/query/load-queries.ts'
import type { EventSource, QueryStatus } from '../../readers/query/query.ts'
import { createQueryHost, type QueryHost } from '../../readers/query/query-host.ts'
import { watchQueries } from '../../readers/query/watch-queries.ts'
import { upcastingFeed } from '../../readers/upcast-events.ts'

const askTimeoutMs = 10_000
/** More entries are not looked at to say whether a query wants any of them. */
const lookedAtMax = 16

export interface NodeQueries {
  names(): readonly string[]
  status(): readonly QueryStatus[]
  deliver(message: QueryMessage): void
  /** What is wrong with the folder of queries, a line each. */
  problems(): readonly string[]
  readonly api: Pick<QueriesApi, 'list' | 'rebuild' | 'pause' | 'resume'>
  /** The answer as JSON in UTF-8. */
  ask(
    name: string,
    question: string,
    parameters: Readonly<Record<string, unknown>>,
    options: {
      readonly timeoutMs?: number | undefined
      readonly signal?: AbortSignal | undefined
      readonly after?: ReadonlyMap<number, number>
    },
  ): Promise<Uint8Array>
  /** Questions without an answer yet. */
  waiting(): number
  readonly host: QueryHost
  close(): Promise<void>
}

export async function startQueries(init: {
  readonly options: CompleteNodeOptions
  readonly directory: DataDirectory
  readonly parts: NodeParts
  readonly history: string
  readonly ports: Pick<NodePorts, 'clock' | 'startThread' | 'readModels'>
}): Promise<NodeQueries> {
  const { options, directory, parts } = init
  const { clock, startThread, readModels } = init.ports
  const { configDirectory, log, answerMbMax } = options
  const queryDirectory = configDirectory === null ? null : join(configDirectory, 'queries')
  const folder = queryDirectory === null ? undefined : await loadQueries(queryDirectory)
  const host = createQueryHost({
    queries: [...(folder?.queries ?? []), ...(options.queries ?? [])],
    dataDirectory: readModels?.directory ?? directory.path,
    ...(readModels === undefined ? {} : { connect: readModels.connect }),
    source: eventSource(parts, directory.databasePath),
    clock,
    log,
    history: init.history,
    startThread,
    ...(answerMbMax === undefined
      ? {}
      : { limits: { answerBytesMax: checkPositive('answerMbMax', answerMbMax) * 1024 ** 2 } }),
    tracing: { isOn: isTracing, batch: traceBatch },
  })
  await host.start()
  const watch =
    queryDirectory === null || folder === undefined
      ? undefined
      : watchQueries({ directory: queryDirectory, folder, host, clock, log })
  await watch?.ready
  let waiting = 0
  return {
    names: () => host.status().map(({ name }) => name),
    status: () => host.status(),
    deliver: message => host.deliver(message),
    problems: () => watch?.problems() ?? [],
    api: {
      list: () => Promise.resolve(host.status()),
      rebuild: async name => host.rebuild(name),
      pause: name => host.pause(name),
      resume: async name => host.resume(name),
    },
    async ask(name, question, parameters, { timeoutMs = askTimeoutMs, signal, after }) {
      const options = { timeoutMs: checkPositive('timeoutMs', timeoutMs), signal, after }
      waiting += 1
      try {
        return await host.askJson(name, question, parameters, options)
      } finally {
        waiting -= 1
      }
    },
    waiting: () => waiting,
    host,
    async close() {
      await watch?.close()
      await host.close()
    },
  }
}

/** Workers read the log by themselves only where events need no upcast: the chains are functions of this thread. */
export function eventSource(
  {
    feed: sealed,
    sharedFeed,
    erasure,
    upcaster,
    host,
    order,
  }: Pick<NodeParts, 'feed' | 'sharedFeed' | 'erasure' | 'upcaster' | 'host' | 'order'>,
  databasePath: string | null,
): EventSource {
  const feed = upcastingFeed(decryptingFeed(sealed, erasure.cipher), upcaster)
  return {
    heads: feed.heads,
    onAdvance: feed.onAdvance,
    ...(feed.onTruncated === undefined ? {} : { onTruncated: feed.onTruncated }),
    ...(order === undefined ? {} : { readCuts: order.readCuts }),
    async read(partition, { filter, ...range }, options) {
      if (filter === undefined) return await feed.read(partition, range, options)
      const { renamed } = upcaster
      const stored = { ...range, filter: toStoredFilter(filter, renamed) }
      const page = await feed.read(partition, stored, options)
      // What could not be upcast has its former name.
      const isFormer = ({ aggregateType, type }: StoredEvent): boolean =>
        renamed.get(aggregateType)?.has(type) === true
      return formerNames(filter, renamed).length > 0 || page.events.some(isFormer)
        ? { ...page, renamed }
        : page
    },
    mayHold(filter, partition, { afterIndex, throughIndex }) {
      if (filter.aggregateTypes === undefined && filter.eventTypes === undefined) return true
      if (throughIndex - afterIndex > lookedAtMax) return true
      const range = { afterIndex, throughIndex, limit: Number.POSITIVE_INFINITY }
      const stored = toStoredFilter(filter, upcaster.renamed)
      return host.recent(partition, range)?.some(event => passesStored(stored, event)) ?? true
    },
    localLog:
      // The database of a node on a shared store holds no events.
      databasePath === null || sharedFeed !== undefined || upcaster.isNeeded
        ? null
        : {
            path: databasePath,
            readerModule: entryPointUrl('readers/query/log-reader').href,
            readableThrough: feed.readableThrough,
          },
  }
}
