// The dashboard's entry point: the health summary, navigation and views. Data from the node is always rendered as text,
// never as markup.
import { type JSX, render } from 'preact'
import { useEffect, useMemo, useRef, useState } from 'preact/hooks'
import type { OwnAccess } from '../api/access/tokens-api.ts'
import type { NodeStatus } from '../api/node-api.ts'
import { AggregatesView } from './aggregates.tsx'
import { type CallError, onLocked, token, usePolled } from './calls.ts'
import { ClusterView } from './cluster.tsx'
import { Confirmation } from './elements.tsx'
import { EventsView } from './events.tsx'
import { FindBox, FindView } from './find.tsx'
import { formatCount, formatTime } from './format.ts'
import { MapView } from './map.tsx'
import { findNodePath } from './node-path.ts'
import { countParked, ProcessingView } from './processing.tsx'
import { QuestionsView } from './questions.tsx'
import { Reactions } from './reader-kinds.ts'
import { ignoreRepeatedPresses } from './repeated-presses.ts'
import { type May, mayWith, Rights, useMay } from './rights.ts'
import { decodePart, eventOfRoute, hrefOf, parseRoute, type Route } from './routes.ts'
import { RunView } from './run.tsx'
import { RunsView } from './runs.tsx'
import { SpeedView } from './speed.tsx'
import { StoryView } from './story.tsx'

const pollMs = 2000
/** Permissions rarely change. */
const accessPollMs = 60_000

function useRoute(): Route {
  const [hash, setHash] = useState(location.hash)
  useEffect(() => {
    const read = (): void => setHash(location.hash)
    addEventListener('hashchange', read)
    return () => removeEventListener('hashchange', read)
  }, [])
  return parseRoute(hash)
}

interface Verdict {
  readonly state: 'asking' | 'well' | 'wrong' | 'silent' | 'locked' | 'partly'
  readonly words: string
  readonly detail?: string
}

function judge(status: NodeStatus | null, error: CallError | null, answeredAtMs: number): Verdict {
  const name = status?.node.name ?? 'The node'
  if (error?.code === null) {
    const was = status === null ? '' : ` The data shown is from ${formatTime(answeredAtMs)}.`
    return {
      state: 'silent',
      words: `${name} is not responding`,
      detail: `The node has exited or is stuck, or the network is down.${was} This page keeps retrying.`,
    }
  }
  if (error !== null)
    return {
      state: 'asking',
      words: `${name} is not ready`,
      detail: error.message.replace(/^the node is not ready yet: /, ''),
    }
  if (status === null) return { state: 'asking', words: 'Connecting …' }
  const loud = status.problemDetails.filter(({ isPassing }) => !isPassing).length
  if (loud > 0) return { state: 'wrong', words: formatCount(loud, 'problem') }
  const marked = status.noteDetails?.filter(({ needsAction }) => needsAction).length ?? 0
  if (marked > 0) return { state: 'well', words: `Healthy, with ${formatCount(marked, 'note')} to act on` }
  return {
    state: 'well',
    words: status.problems.length === 0 ? 'Healthy' : 'Healthy, with changes in progress',
  }
}

function App(): JSX.Element {
  const [isLocked, setLocked] = useState(false)
  const [wasTried, setTried] = useState(false)
  useEffect(
    () =>
      onLocked(() => {
        setTried(token.get() !== null)
        token.forget()
        setLocked(true)
      }),
    [],
  )
  const [accessMs, setAccessMs] = useState(pollMs)
  const own = usePolled<OwnAccess>(isLocked ? null : 'v1/access', accessMs)
  const access = own.answer
  // Without the permission `status`, only this poll shows that the node is back.
  const isSettled = access !== null && own.error === null
  useEffect(() => setAccessMs(isSettled ? accessPollMs : pollMs), [isSettled])
  const may = useMemo(() => mayWith(access), [access])
  const { answer, error, answeredAtMs, refresh } = usePolled<NodeStatus>(
    isLocked || !may('status') ? null : 'v1/cluster?brief=true',
    pollMs,
  )
  const version = useRef<string | null>(null)
  useEffect(() => {
    if (answer === null) return
    // Reload after an upgrade, because each version has its own page.
    if (version.current !== null && version.current !== answer.node.version) location.reload()
    version.current = answer.node.version
  }, [answer])
  const linked = useRoute()
  const route = linked.view === '' ? { ...linked, view: allowedViews(may)[0]?.[0] ?? '' } : linked
  const verdict: Verdict = isLocked
    ? { state: 'locked', words: wasTried ? 'Invalid access token' : 'Access token required' }
    : may('status') || access === null || own.error !== null
      ? judge(answer, may('status') ? error : own.error, answeredAtMs)
      : { state: 'partly', words: 'Limited access', detail: describeAccess(access) }
  useTitle(verdict, answer?.node.name ?? 'glyn-node')
  return (
    <Rights.Provider value={may}>
      <div class="page" data-state={verdict.state}>
        <Header {...{ verdict, route, status: answer }} />
        {isLocked ? (
          <TokenForm onOpen={() => setLocked(false)} />
        ) : (
          (may('status') ? answer : access) !== null && (
            <Reactions.Provider value={answer?.reactions ?? []}>
              <View {...{ route, refresh, status: answer }} isSilent={verdict.state === 'silent'} />
            </Reactions.Provider>
          )
        )}
        <footer>
          {!isLocked && token.get() !== null && (
            <button
              type="button"
              onClick={() => {
                token.forget()
                location.reload()
              }}
            >
              Sign out
            </button>
          )}
        </footer>
        <Confirmation />
      </div>
    </Rights.Provider>
  )
}

const describeAccess = ({ name, may }: OwnAccess): string =>
  `The token ${name} has these permissions: ${may.join(', ')}. The health of the cluster needs the status permission.`

function View(props: {
  readonly route: Route
  /** Null if the token lacks permission. */
  readonly status: NodeStatus | null
  /** The node does not respond, so the status is old. */
  readonly isSilent: boolean
  readonly refresh: () => void
}): JSX.Element {
  const { route, status, isSilent, refresh } = props
  const { view, path } = route
  const [type, ...id] = path
  const needs = views.find(([name]) => name === view)?.[2] ?? ['events']
  const may = useMay()
  if (!needs.some(verb => may(verb)))
    return <Notice text={`This view needs the permission ${needs.join(' or ')}.`} />
  if (view === 'find' && type !== undefined) return <FindView key={type} text={type} status={status} />
  if (view === 'story' && type !== undefined) return <StoryView key={type} of={type} />
  if (view === 'questions') return <QuestionsView {...{ route, status, isSilent }} />
  if (view === 'aggregates')
    return (
      <AggregatesView
        aggregate={type === undefined || id.length === 0 ? null : { type, id: id.join('/') }}
        event={eventOfRoute(route)}
      />
    )
  if (view === 'events') return <EventsView route={route} />
  if (view === 'workflows' && type !== undefined && id.length > 0)
    return (
      <RunView
        key={hrefOf(path)}
        workflow={type}
        id={id.join('/')}
        before={route.query.get('before') ?? ''}
      />
    )
  if (view === 'workflows') return <RunsView route={route} />
  if (view === 'speed') return <SpeedView />
  if (view === 'map') return <MapView />
  if (status !== null && view === 'processing')
    return <ProcessingView status={status} refresh={refresh} path={path} />
  return status !== null && view === '' ? (
    <ClusterView status={status} />
  ) : (
    <Notice text="There is no such view." />
  )
}

const Notice = ({ text }: { readonly text: string }): JSX.Element => (
  <main class="single">
    <h1>{text}</h1>
  </main>
)

/** The route and title of each view, and the permissions of which it needs one. */
const views = [
  ['', 'Cluster', ['status']],
  ['aggregates', 'Aggregates', ['load', 'execute']],
  ['events', 'Events', ['events']],
  ['questions', 'Questions', ['query']],
  ['workflows', 'Workflows', ['status']],
  ['processing', 'Processing', ['status']],
  ['speed', 'Speed', ['status']],
  ['map', 'Map', ['status']],
] as const

const allowedViews = (may: May) => views.filter(([, , needs]) => needs.some(verb => may(verb)))

function Header(props: {
  readonly verdict: Verdict
  readonly route: Route
  readonly status: NodeStatus | null
}): JSX.Element {
  const { verdict, route, status } = props
  const parked = status === null ? 0 : countParked(status)
  const hasWorkflows = status?.reactions.some(({ workflow }) => workflow !== undefined) === true
  const may = useMay()
  const shownViews = allowedViews(may).filter(([view]) => view !== 'workflows' || hasWorkflows)
  return (
    <header>
      <div class="top">
        <p class="name">{status?.node.name ?? 'glyn-node'}</p>
        <p class="verdict" role="status">
          {verdict.words}
        </p>
        {verdict.detail !== undefined && <p class="detail">{verdict.detail}</p>}
      </div>
      {verdict.state !== 'locked' && (
        <div class="bar">
          <nav aria-label="Views">
            {shownViews.map(([view, name]) => {
              const isHere = view === route.view
              return (
                <a key={view} href={hrefOf([view])} aria-current={isHere ? 'page' : undefined}>
                  {name}
                  {view === 'processing' && parked > 0 && (
                    <span class="badge">
                      {parked}
                      <span class="unseen"> parked</span>
                    </span>
                  )}
                </a>
              )
            })}
          </nav>
          {may('events') && <FindBox text={route.view === 'find' ? (route.path[0] ?? '') : ''} />}
        </div>
      )}
    </header>
  )
}

function TokenForm({ onOpen }: { readonly onOpen: () => void }): JSX.Element {
  const input = useRef<HTMLInputElement>(null)
  useEffect(() => input.current?.focus(), [])
  return (
    <main class="single">
      <h1 class="unseen">Token</h1>
      <form
        class="row"
        onSubmit={event => {
          event.preventDefault()
          token.set(input.current?.value.trim() ?? '')
          onOpen()
        }}
      >
        <label>
          Access token
          <input ref={input} type="password" autocomplete="off" required />
        </label>
        <button type="submit" class="primary">
          Sign in
        </button>
      </form>
      <p class="dim">
        Enter a token from glyn-node token create, or the node's own token (GLYN_HTTP_TOKEN,
        --http-token-file, or the file http-token in its data directory). It is stored only in this tab.
      </p>
    </main>
  )
}

const grey = '#8a919c'
const colors = {
  well: '#2e9e5b',
  wrong: '#d93a30',
  silent: '#d93a30',
  asking: grey,
  locked: grey,
  partly: grey,
}

/** Shows the health in the tab's title and icon. */
function useTitle({ state, words }: Verdict, name: string): void {
  useEffect(() => {
    document.title = state === 'well' ? name : `${words} – ${name}`
    const icon = `<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 8 8"><circle cx="4" cy="4" r="4" fill="${colors[state]}"/></svg>`
    document.getElementById('icon')?.setAttribute('href', `data:image/svg+xml,${encodeURIComponent(icon)}`)
  }, [state, words, name])
}

/**
 * Stores the token of a sign-in link, and returns whether there was one. It is in the fragment, which browsers do not send,
 * and must not stay in the address bar.
 */
async function takeTokenFromLink(): Promise<boolean> {
  const linked = /^#token=(.+)$/.exec(location.hash)?.[1]
  if (linked === undefined) return false
  history.replaceState(history.state, '', location.pathname + location.search)
  // The token is stored under the node's path. If the node does not respond, the first call reports that.
  await Promise.allSettled([findNodePath()])
  token.set(decodePart(linked))
  return true
}

ignoreRepeatedPresses()
// A link that is pasted into an open tab changes only the fragment. The reload discards what the previous token has read.
addEventListener('hashchange', async () => (await takeTokenFromLink()) && location.reload())
await takeTokenFromLink()
render(<App />, document.getElementById('page') ?? document.body)
