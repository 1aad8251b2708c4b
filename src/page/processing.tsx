// The view of queries, handlers, processes and consumers, with their failures and lag.
import type { ComponentChildren, JSX } from 'preact'
import type { NodeStatus } from '../api/node-api.ts'
import type { ConsumerStatus } from '../api/readers/consumers-api.ts'
import { describeFailedAnswer } from '../api/readers/describe-answers.ts'
import {
  describeConsumerState,
  describeKind,
  describeState,
  describeWork,
  isRoutineRetry,
} from '../api/readers/describe-calls.ts'
import { describeMissing } from '../api/readers/describe-missing.ts'
import { describeLastVerification, describeTable } from '../api/readers/describe-verification.ts'
import type { FailureList, FailuresOf } from '../api/readers/failures-api.ts'
import type { QueryStatus, QueryVerification } from '../api/readers/queries-api.ts'
import type { ReactionTotal } from '../api/readers/reaction-totals.ts'
import { capitalized, formatDuration } from '../core/text/format.ts'
import { call, usePolled } from './calls.ts'
import { Cost, type ReportedCost } from './cost.tsx'
import { confirm, Failure, Missing, Section, useDoing } from './elements.tsx'
import { OwnerFailures } from './failures.tsx'
import { formatCount, formatNumber, formatSince, formatTime } from './format.ts'
import { Instances } from './instances.tsx'
import { Lag, rememberLags } from './lag.tsx'
import { useHrefOfReader } from './reader-kinds.ts'
import { resumeCluster } from './resume-cluster.ts'
import { useMay } from './rights.ts'
import { hrefOf } from './routes.ts'

const pollMs = 3000

interface ViewProps {
  readonly status: NodeStatus
  readonly refresh: () => void
  /** Selects one reader, such as `query`, `mails`. */
  readonly path: readonly string[]
}

/** Counts the parked events and refused commands that need an operator. */
export const countParked = ({ queries, reactions, consumers }: NodeStatus): number =>
  [
    ...queries.map(({ parked }) => parked),
    ...reactions.map(({ refused, parked = 0 }) => (refused ?? 0) + parked),
    ...consumers.map(({ parked }) => parked),
  ].reduce((sum, count) => sum + count, 0)

/** A total, or this node's own status until the totals have arrived. */
type ShownReaction = NodeStatus['reactions'][number] &
  Partial<Pick<ReactionTotal, 'missing' | 'lastErrorNode'>>

const askTotals = async (signal: AbortSignal): Promise<readonly ReactionTotal[]> =>
  (
    await Promise.all(['v1/handlers', 'v1/processes'].map(path => call<ReactionTotal[]>(path, { signal })))
  ).flat()

export function ProcessingView({ status, refresh, path }: ViewProps): JSX.Element {
  const { queries, consumers, node } = status
  const totals = usePolled('totals', pollMs, askTotals)
  const ofCluster = totals.error === null ? totals.answer : null
  const reactions: readonly ShownReaction[] = ofCluster ?? status.reactions
  const failures = usePolled<FailureList>('v1/failures', pollMs)
  const wanted = path.length === 2 ? path.join(' ') : undefined
  const isShown = (kind: string, name: string): boolean =>
    wanted === undefined || wanted === `${kind} ${name}`
  const onDone = (): void => {
    refresh()
    failures.refresh()
    totals.refresh()
  }
  rememberLags(
    [
      ...queries.map(({ name, lag }) => ({ id: `query ${name}`, lag })),
      ...reactions.map(({ kind, name, lag }) => ({ id: `${kind} ${name}`, lag })),
      ...consumers.map(({ name, lag }) => ({ id: `consumer ${name}`, lag })),
    ],
    Math.round(Date.now() / 2000) * 2000,
  )
  const shownQueries = queries.filter(({ name }) => isShown('query', name))
  const shownReactions = reactions.filter(({ kind, name }) => isShown(kind, name))
  const shownConsumers = consumers.filter(({ name }) => isShown('consumer', name))
  const isWhole = wanted === undefined
  const { answer, error } = failures
  // The refused commands of an activity are listed under a process name of their own.
  const isOfShownActivity = ({ kind, name }: FailuresOf): boolean =>
    kind === 'process' &&
    shownReactions.some(one => one.isActivity === true && name === `activity.${one.formerly ?? one.name}`)
  const owners = answer?.owners.filter(one => isShown(one.kind, one.name) || isOfShownActivity(one)) ?? []
  return (
    <main class="single">
      <h1 class="unseen">Processing</h1>
      {wanted !== undefined && (
        <p>
          <a href={hrefOf(['processing'])}>All queries, reactions and consumers</a>
        </p>
      )}
      <Failure error={error} />
      {!isWhole &&
        shownQueries.length + shownReactions.length + shownConsumers.length + owners.length === 0 && (
          <p class="failure">
            {node.name} has no {wanted}.
          </p>
        )}
      <Missing silent={answer?.silent} />
      {owners.length > 0 && (
        <Section id="failures" title="Failures" about="on all nodes">
          {owners.map(owner => (
            <OwnerFailures
              key={`${owner.kind} ${owner.name}`}
              owner={owner}
              isAlone={!isWhole}
              onDone={onDone}
            />
          ))}
        </Section>
      )}
      {(isWhole || shownQueries.length > 0) && (
        <Section id="queries" title="Queries" about={`on ${node.name}; each node has its own read models`}>
          {queries.length === 0 && (
            <p class="dim">There are none. Add a file to config/queries, and the running node loads it.</p>
          )}
          <ul class="workers">
            {shownQueries.map(query => (
              <QueryItem key={query.name} query={query} refresh={refresh} />
            ))}
          </ul>
        </Section>
      )}
      {(isWhole || shownReactions.length > 0) && (
        <Section
          id="reactions"
          title="Workflows, handlers, activities and process managers"
          about={ofCluster === null ? `for the partitions that ${node.name} leads` : 'on all nodes'}
        >
          {reactions.length === 0 && <p class="dim">There are none.</p>}
          <ul class="workers">
            {shownReactions.map(reaction => (
              <ReactionItem key={`${reaction.kind} ${reaction.name}`} reaction={reaction} refresh={onDone} />
            ))}
          </ul>
        </Section>
      )}
      {path[0] === 'process' && shownReactions[0] && !shownReactions[0].workflow && (
        <Instances key={wanted} name={shownReactions[0].name} />
      )}
      {(isWhole || shownConsumers.length > 0) && (
        <Section id="consumers" title="Consumers" about="workers outside the cluster">
          {consumers.length === 0 && <p class="dim">There are none.</p>}
          <ul class="workers">
            {shownConsumers.map(consumer => (
              <ConsumerItem key={consumer.name} consumer={consumer} />
            ))}
          </ul>
        </Section>
      )}
    </main>
  )
}

/** The summary line that all kinds of reader share. */
function ReaderSummary(props: {
  readonly kind: string
  readonly name: string
  readonly state: string
  readonly isBad: boolean
  /** Null if it is unknown. */
  readonly lag: number | null
  readonly more?: readonly string[]
  readonly cost?: ReportedCost
  readonly children?: ComponentChildren
}): JSX.Element {
  const { kind, name, state, lag, more = [] } = props
  return (
    <div class="what">
      <h3>
        <a href={hrefOf(['processing', kind, name])}>{name}</a>
      </h3>
      <p class={props.isBad ? 'bad' : 'dim'}>
        {state}, {lag === null ? 'lag unknown' : <Lag id={`${kind} ${name}`} lag={lag} />}
        {more.map(text => `, ${text}`)}
      </p>
      {props.cost !== undefined && <Cost {...props.cost} name={name} />}
      {props.children}
    </div>
  )
}

function LastError(props: {
  readonly error: QueryStatus['lastError']
  readonly node?: string | null
  readonly isRoutine?: boolean
}): JSX.Element | null {
  const { error, node = null, isRoutine = false } = props
  if (error === null) return null
  return (
    <p class={isRoutine ? 'dim' : 'bad'}>
      {error.message}{' '}
      <span class="dim">
        ({formatSince(error.time)} ago{node !== null && `, on ${node}`})
      </span>
    </p>
  )
}

function Verification(verification: QueryVerification): JSX.Element {
  const { query, result, isStale, progress, tables, repair } = verification
  return (
    <>
      <p class={isStale || result === 'different' || result === 'failed' ? 'bad' : 'dim'}>
        {capitalized(describeLastVerification(verification, formatTime))}{' '}
        {progress !== null && (
          <progress
            max={Math.max(1, progress.total)}
            value={progress.done}
            aria-label={`Verification of ${query}`}
          />
        )}
      </p>
      {[...tables.map(table => describeTable(table)), ...(repair === null ? [] : [repair])].map(line => (
        <p key={line} class="dim">
          {line}
        </p>
      ))}
    </>
  )
}

const confirmRebuild = (name: string): Promise<boolean> =>
  confirm({
    title: `Rebuild ${name}?`,
    text: 'This is a function query. It will receive all events again, and repeat every outside call that it makes for them.',
    action: 'Rebuild',
  })

function QueryItem({
  query,
  refresh,
}: {
  readonly query: QueryStatus
  readonly refresh: () => void
}): JSX.Element {
  const { name, state, lag, lagSeconds, progress, building } = query
  const doing = useDoing()
  const may = useMay()
  const isPaused = state === 'paused'
  const isRestored = isPaused && query.reason !== undefined
  const change = (action: 'rebuild' | 'pause' | 'resume', said: string): void =>
    void doing.run(async () => {
      if (action === 'rebuild' && query.isFunction && !(await confirmRebuild(name))) return ''
      if (action === 'resume' && isRestored && !(await resumeCluster())) return ''
      await call(`v1/queries/${encodeURIComponent(name)}/-/${action}`, { method: 'POST' })
      refresh()
      return said
    })
  const isBad = state === 'failed' || state === 'retrying' || state === 'stopped'
  const way = building?.progress ?? progress
  return (
    <li>
      <div class="worker">
        <ReaderSummary
          {...{ name, lag }}
          kind="query"
          state={isRestored ? 'paused since the restore' : state}
          isBad={isBad || isRestored}
          cost={query}
          more={lag > 0 && lagSeconds >= 1 ? [`${formatDuration(lagSeconds * 1000)} of lag`] : []}
        />
        {may('operate') && (
          <span class="buttons">
            <button
              type="button"
              aria-disabled={doing.isBusy || isPaused || building !== null}
              aria-label={`Rebuild ${name}`}
              onClick={() => change('rebuild', 'Rebuild requested.')}
            >
              Rebuild
            </button>
            <button
              type="button"
              aria-disabled={doing.isBusy}
              aria-label={`${isPaused ? 'Resume' : 'Pause'} ${name}`}
              onClick={() => (isPaused ? change('resume', 'Resumed.') : change('pause', 'Paused.'))}
            >
              {isPaused ? 'Resume' : 'Pause'}
            </button>
          </span>
        )}
      </div>
      {doing.said}
      {building !== null && <p>Rebuilding. The old read model answers until the new one is ready.</p>}
      {way !== null && (
        <p>
          <progress max={Math.max(1, way.total)} value={way.done} aria-label={`Build progress of ${name}`} />{' '}
          {formatNumber(way.done)} of {formatNumber(way.total)}
          {building !== null && ' for the new version'}
        </p>
      )}
      {query.verification !== undefined && <Verification {...query.verification} />}
      {/* A running query has recovered from its last error. */}
      {(isBad || building?.lastError != null) && <LastError error={building?.lastError ?? query.lastError} />}
      {query.failedAnswers
        ?.filter(answer => answer.state !== 'recovered')
        .map(answer => (
          <LastError
            key={answer.question}
            error={{ ...answer.lastError, message: describeFailedAnswer(answer) }}
            isRoutine={answer.state === 'occasional'}
          />
        ))}
    </li>
  )
}

function ReactionItem(props: {
  readonly reaction: ShownReaction
  readonly refresh: () => void
}): JSX.Element {
  const { reaction, refresh } = props
  const { kind, name, state, lag, timers, partitions, lastError, pausedBy, waitsFor } = reaction
  const { missing = [], lastErrorNode = null, activeVersion = 1 } = reaction
  const doing = useDoing()
  const may = useMay()
  const hrefOfReader = useHrefOfReader()
  const isFailing = state !== 'running' && state !== 'loading'
  const isRoutine = isRoutineRetry(reaction)
  const isPaused = pausedBy !== undefined
  // Only the leader of a partition knows of a pause, so both actions are offered if no leader has reported.
  const labels = partitions === 0 ? ['Pause', 'Resume'] : [isPaused ? 'Resume' : 'Pause']
  const change = (label: string): void =>
    void doing.run(async () => {
      if (pausedBy === 'restore' && !reaction.waitsForServer && !(await resumeCluster())) return ''
      const group = kind === 'process' ? 'processes' : 'handlers'
      await call(`v1/${group}/${encodeURIComponent(name)}/${label.toLowerCase()}`, { method: 'POST' })
      refresh()
      if (label === 'Resume') return 'Resumed on all nodes.'
      return kind === 'process'
        ? 'Paused on all nodes. This counts as downtime: no event is lost, but timers may be dropped or skipped.'
        : 'Paused on all nodes. Running calls will finish.'
    })
  return (
    <li>
      <div class="worker">
        <ReaderSummary
          kind={kind}
          name={name}
          lag={lag === 0 && missing.length > 0 ? null : lag}
          cost={reaction}
          isBad={
            (isFailing && !isRoutine) ||
            isPaused ||
            reaction.areTimersPaused === true ||
            waitsFor !== undefined
          }
          state={`${describeKind(reaction)}, ${describeState(reaction)}`}
          more={[
            ...(timers > 0 ? [formatCount(timers, 'timer')] : []),
            ...(activeVersion > 1 ? [`version ${activeVersion} is active`] : []),
          ]}
        >
          {kind === 'process' && (
            <a href={hrefOfReader(kind, name)}>{reaction.workflow ? 'Runs' : 'Instances'}</a>
          )}
          {missing.length > 0 && <p>{describeMissing(missing)}</p>}
          {describeWork(reaction, Date.now()).map(line => (
            <p key={line}>{line}</p>
          ))}
        </ReaderSummary>
        {may('operate') && (
          <span class="buttons">
            {labels.map((label, index) => (
              <button
                key={index}
                type="button"
                aria-disabled={doing.isBusy}
                aria-label={`${label} ${name}`}
                onClick={() => change(label)}
              >
                {label}
              </button>
            ))}
          </span>
        )}
      </div>
      {doing.said}
      {isFailing && <LastError error={lastError} node={lastErrorNode} isRoutine={isRoutine} />}
    </li>
  )
}

function ConsumerItem(props: { readonly consumer: ConsumerStatus }): JSX.Element {
  const { name, state, lag, silentSeconds, lastError, pausedBy } = props.consumer
  const isBad = state === 'retrying'
  return (
    <li>
      <ReaderSummary
        {...{ name, lag }}
        kind="consumer"
        state={describeConsumerState(props.consumer)}
        isBad={isBad || pausedBy !== undefined}
        more={
          lag > 0 && silentSeconds > 60
            ? [`no worker has polled for ${formatDuration(silentSeconds * 1000)}`]
            : []
        }
      />
      {isBad && <LastError error={lastError} />}
    </li>
  )
}
