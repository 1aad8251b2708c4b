// Checks what `status` reports against the true state of the simulation. A node must report a failure that it can see, and no node may report a
// problem once the cluster is healthy.
import type { NodeStatus } from '../../api/node-api.ts'
import { isGlynError } from '../../core/errors.ts'
import type { SimulatedNetwork } from './simulated-network.ts'
import type { RunningNode, SimulatedNode } from './simulated-node.ts'
import type { VirtualTime } from './virtual-time.ts'

const lookMs = 500
/** Simulated links break at once, and nodes are asked what they see now: only what is under way on both sides takes a while. */
const toldMsMax = 1500
/** Without a fault between them two nodes have found each other by then: the longest backoff, and a slow link. */
const quietMsMax = 30_000
/** Who has a default number of copies. */
const replicasDefault = 3

type Problems = NonNullable<NodeStatus['problemDetails']>

export interface PromiseWatch {
  start(): void
  /** Whether the latest status of the node reports a problem with this health check. */
  reports(node: SimulatedNode, check: string): boolean
  /**
   * What a node cries, or does not say, when everything is as it should be; null when each says what is true. `mayBeParked`: nobody has
   * handled again yet what queries had put aside.
   */
  whatIsToldWrong(options: { readonly mayBeParked: boolean }): string | null
}

export function createPromiseWatch(init: {
  readonly time: VirtualTime
  readonly network: Pick<SimulatedNetwork, 'isWhole'>
  /** All there ever were. */
  readonly nodes: () => readonly SimulatedNode[]
  /** Those that belong to the cluster. */
  readonly present: () => readonly SimulatedNode[]
  /** Some process has refused commands that wait for an operator. */
  readonly hasRefusedCommands: () => boolean
  /** Some query needs the events that `ends` or `carry` would remove. */
  readonly isRemovalDisabled: boolean
  /** Further health checks that have to fail in the healed cluster. */
  readonly failedChecks: () => readonly string[]
  /** Wanted copies. */
  readonly replicas: () => number
  readonly violated: (text: string) => void
}): PromiseWatch {
  const { time, network, violated } = init
  /** Since when a node serves, or is down. */
  const since = new Map<
    SimulatedNode,
    { readonly state: 'serves' | 'down' | 'else'; readonly atMs: number }
  >()
  /** Since when two have been able to reach each other. */
  const linked = new Map<string, number>()

  /** The latest answers of each process: about itself, and about the whole cluster. */
  const answers = { own: new Map<RunningNode, Problems>(), cluster: new Map<RunningNode, Problems>() }
  const underWay = { own: new Set<RunningNode>(), cluster: new Set<RunningNode>() }

  /** Each process has at most one request of each kind under way. */
  function askStatus(node: SimulatedNode, scope: 'own' | 'cluster'): void {
    const { running } = node
    if (running === undefined || node.state !== 'ready' || underWay[scope].has(running)) return
    underWay[scope].add(running)
    node
      .call(({ api }) => api.status({ own: scope === 'own', brief: true }))
      .then(
        ({ problemDetails = [] }) => {
          answers[scope].set(running, problemDetails)
          if (scope === 'own' && node.running === running) checkMembers(node, problemDetails)
        },
        (error: unknown) => {
          if (!isGlynError(error) || (node.running === running && node.state === 'ready'))
            violated(`status fails on ${node.peerId}: ${String(error)}`)
        },
      )
      .finally(() => underWay[scope].delete(running))
  }

  const stateOf = ({ state }: SimulatedNode): 'serves' | 'down' | 'else' =>
    state === 'ready' ? 'serves' : state === 'down' || state === 'failed' ? 'down' : 'else'
  const lasts = (node: SimulatedNode, state: 'serves' | 'down'): number => {
    const known = since.get(node)
    return known?.state === state ? time.now() - known.atMs : -1
  }

  function note(): void {
    const nodes = init.nodes()
    for (const node of nodes) {
      const state = stateOf(node)
      if (since.get(node)?.state !== state) since.set(node, { state, atMs: time.now() })
    }
    for (const a of nodes)
      for (const b of nodes) {
        const link = `${a.peerId} ${b.peerId}`
        const isWhole =
          stateOf(a) === 'serves' && stateOf(b) === 'serves' && network.isWhole(a.peerId, b.peerId)
        if (!isWhole) linked.delete(link)
        else if (!linked.has(link)) linked.set(link, time.now())
      }
  }

  function checkMembers(node: SimulatedNode, problems: Problems): void {
    note()
    if (lasts(node, 'serves') < toldMsMax) return
    for (const other of init.nodes()) {
      const known = node.parts?.state().nodes.get(other.peerId)
      if (other === node || known === undefined || known.state === 'removed') continue
      // While another member still vouches for it, the problem is reported as a missing link.
      const isTold = tells(problems, ['members', 'commands', 'links'], known.name)
      // An older copy of its disk may run under its name.
      const isDown = init.nodes().every(one => one.peerId !== other.peerId || lasts(one, 'down') > toldMsMax)
      if (isDown && !isTold)
        violated(
          `${node.peerId} does not say that ${other.peerId} is down, but: ${problems.map(({ what }) => what).join('; ')}`,
        )
      const linkedMs = time.now() - (linked.get(`${node.peerId} ${other.peerId}`) ?? time.now())
      if (linkedMs > quietMsMax && tells(problems, ['members'], other.peerId))
        violated(`${node.peerId} reports that ${other.peerId} is gone, although it is reachable`)
    }
  }

  function look(): void {
    note()
    for (const node of init.present()) askStatus(node, 'own')
    time.after(lookMs, look)
  }

  /** Its clock against the others', and the copies that the cluster can have. */
  function expected(): ReadonlySet<string> {
    const present = init.present()
    const clocks = present.flatMap(({ running }) => (running === undefined ? [] : [running.clock.wallTime()]))
    const holding = present.filter(({ role }) => role === 'full').length
    const hadMore = init.nodes().length > present.length
    const isShort = holding < init.replicas() && (hadMore || init.replicas() !== replicasDefault)
    return new Set([
      ...(Math.max(...clocks) - Math.min(...clocks) > 1000 ? ['clocks'] : []),
      ...(init.hasRefusedCommands() ? ['process-commands'] : []),
      ...(init.isRemovalDisabled ? ['ends-allowed'] : []),
      ...(isShort ? ['copies'] : []),
      ...init.failedChecks(),
    ])
  }

  return {
    start: look,
    reports: ({ running }, check) =>
      running !== undefined && answers.own.get(running)?.some(({ promise }) => promise === check) === true,
    whatIsToldWrong({ mayBeParked }) {
      const wanted = expected()
      const wrong = init.present().flatMap(node => {
        const { peerId, running } = node
        const problems = running && answers.cluster.get(running)
        const text =
          problems === undefined ? 'has not answered status' : whatIsWrong(problems, wanted, mayBeParked)
        if (text === null) return []
        askStatus(node, 'cluster')
        return [`${peerId} ${text}`]
      })
      // The next phase needs fresh answers.
      if (wrong.length === 0) answers.cluster.clear()
      return wrong[0] ?? null
    },
  }
}

function whatIsWrong(problems: Problems, wanted: ReadonlySet<string>, mayBeParked: boolean): string | null {
  const lost = problems.filter(({ isPassing }) => !isPassing)
  const isParked = ({ promise, what, todo }: Problems[number]): boolean =>
    ['queries', 'consumers'].includes(promise) && /parked|aside/.test(`${what} ${todo}`)
  const unfounded = lost.find(problem => !wanted.has(problem.promise) && !(mayBeParked && isParked(problem)))
  if (unfounded !== undefined) return `still reports (${unfounded.promise}): ${unfounded.what}`
  const missing = [...wanted].find(name => lost.every(({ promise }) => promise !== name))
  return missing === undefined ? null : `does not report that the health check ${missing} fails`
}

const tells = (problems: Problems, promises: readonly string[], name: string): boolean =>
  problems.some(
    ({ promise, isPassing, what }) =>
      !isPassing && promises.includes(promise) && new RegExp(`\\b${name}\\b`).test(what),
  )
