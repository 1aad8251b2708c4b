// What is wrong anywhere in the cluster, on whichever node is asked: it asks all others what they see, and tells each problem once, with
// those who have it.
import type { ProblemDetails, ProblemKind } from '../api/node-api.ts'
import { type ClusterState, checkMember, members } from '../cluster/cluster-state.ts'
import type { Clock } from '../core/clock.ts'
import { hasCode } from '../core/errors.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import type { Rpc } from '../mesh/rpc.ts'
import type { ProblemsTold } from './node-status.ts'
import type { LastingProblem } from './problem-watch.ts'
import { textOf } from './promise.ts'
import { watchedPromises } from './promises.ts'
import type { Running, Silent } from './status-sources.ts'

const method = 'node.problems'
const answerMsMax = 1000
/** However many ask a node, it asks the others no more often. */
const askAgainMs = 1000
/** What was said longer ago says nothing of now. */
const lastMsMax = 60_000
const noOthers: Others = { told: [], silent: [] }
/** A release that understands this level knows the question. */
const levelForProblems = 4

/** As it travels: members of other releases may know other promises. */
export interface ToldProblem {
  readonly promise: string
  readonly kind: ProblemKind
  readonly severity: ProblemDetails['severity']
  readonly id: string
  readonly what: string
  readonly because?: string | undefined
  readonly todo: string | null
  readonly tone?: 'passing' | 'note' | undefined
  readonly sinceMs: number
}

/** What one member said. */
export interface Told extends Running {
  readonly problems: readonly ToldProblem[]
}

type Answer = Pick<Told, 'problems' | 'runs' | 'archive'>

export interface ClusterProblem extends ToldProblem {
  /** The line of `status`. */
  readonly text: string
  /** Who has it; none where it is that of the whole cluster. */
  readonly nodes: readonly Pick<Told, 'peerId' | 'name'>[]
}

export interface Others {
  readonly told: readonly Told[]
  /** Silence is no answer: they may have problems that nobody knows of. */
  readonly silent: readonly Silent[]
}

export interface AskOthers {
  ask(): Promise<Others>
  /** What they said last, if that was a short time ago. */
  last(): Others
}

/** Asks all other members that can be reached; those that cannot are named anyway. */
export function createOthers(init: {
  readonly self: string
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly state: () => ClusterState
  /** Whether this node, or another one, reaches it. */
  readonly isThere: (peerId: string) => boolean
  readonly levelOf: (peerId: string) => number
  /** What this node says when it is asked. */
  readonly here: () => { readonly problems: readonly LastingProblem[] } & Pick<Running, 'runs' | 'archive'>
}): AskOthers {
  const { self, rpc, clock, log } = init
  let answer: { readonly atMs: number; readonly bytes: Uint8Array } = {
    atMs: Number.NEGATIVE_INFINITY,
    bytes: new Uint8Array(),
  }
  let asked: { readonly atMs: number; readonly others: Promise<Others> } | undefined

  rpc.serve(method, from => {
    checkMember(init.state(), from)
    const atMs = clock.now()
    if (atMs - answer.atMs < askAgainMs) return answer.bytes
    const { problems, ...running } = init.here()
    const here: Answer = { problems: problems.map(toTold), ...running }
    answer = { atMs, bytes: encodeJson(here) }
    return answer.bytes
  })

  async function ask(peerId: string, name: string): Promise<Told | Silent> {
    try {
      const body = await rpc.request(peerId, method, new Uint8Array(), { timeoutMs: answerMsMax })
      return { peerId, name, ...decodeJson<Answer>(body) }
    } catch (error) {
      log.debug({ peer: peerId, error: String(error) }, 'status: a member does not say what is wrong with it')
      const isOlder = hasCode(error, 'INVALID_ARGUMENT') && init.levelOf(peerId) < levelForProblems
      // A moment ago it did not know the question yet, or not this node.
      const isStarting = hasCode(error, 'INVALID_ARGUMENT', 'UNAVAILABLE')
      return { peerId, name, why: isOlder ? 'older' : isStarting ? 'starting' : 'silent' }
    }
  }

  async function askAll(): Promise<Others> {
    const others = members(init.state()).filter(({ peerId }) => peerId !== self && init.isThere(peerId))
    const answers = await Promise.all(others.map(({ peerId, name }) => ask(peerId, name)))
    return {
      told: answers.filter(one => 'problems' in one),
      // Who went away meanwhile is missed, and not silent.
      silent: answers.filter(one => 'why' in one).filter(({ peerId }) => init.isThere(peerId)),
    }
  }

  let last: { readonly atMs: number; readonly others: Others } | undefined
  return {
    ask() {
      const atMs = clock.now()
      if (asked === undefined || atMs - asked.atMs >= askAgainMs) {
        const others = askAll()
        asked = { atMs, others }
        void others.then(found => {
          last = { atMs, others: found }
        })
      }
      return asked.others
    },
    last: () => (last === undefined || clock.now() - last.atMs > lastMsMax ? noOthers : last.others),
  }
}

function toTold({ promise, id, what, because, todo, tone, sinceMs }: LastingProblem): ToldProblem {
  const { name, kind, severity } = promise
  return { promise: name, kind, severity, id, what, because, todo, tone, sinceMs }
}

/** One problem for all who have the same, in the order of the table. Pure. */
export function tellOnce(
  own: { readonly peerId: string; readonly name: string; readonly problems: readonly LastingProblem[] },
  others: readonly Told[],
): readonly ClusterProblem[] {
  const found = new Map<string, ClusterProblem>()
  const add = (
    problem: ToldProblem,
    { peerId, name }: Pick<Told, 'peerId' | 'name'>,
    isWhole = false,
  ): void => {
    const key = `${problem.promise} ${problem.id}`
    const known = found.get(key)
    const nodes = isWhole ? [] : [...(known?.nodes ?? []), { peerId, name }]
    found.set(key, {
      ...(known ?? { ...problem, text: '' }),
      nodes,
      sinceMs: Math.min(problem.sinceMs, known?.sinceMs ?? problem.sinceMs),
    })
  }
  for (const problem of own.problems) add(toTold(problem), own, problem.promise.about === 'cluster')
  for (const one of others) for (const problem of one.problems) add(inWordsOf(one, problem), one)
  return [...found.values()]
    .map(problem => ({ ...problem, text: textFor(own.peerId, problem) }))
    .sort((a, b) => placeOf(a) - placeOf(b))
}

/** As `status` has them. Pure. */
export function toStatus(all: readonly ClusterProblem[]): ProblemsTold {
  const problems = all.filter(({ tone }) => tone !== 'note')
  return {
    problems: problems.map(({ text }) => text),
    problemKinds: problems.map(({ kind }) => kind),
    problemDetails: problems.map(({ promise, severity, what, because, todo, nodes, sinceMs, tone }) => ({
      promise,
      severity,
      what: because === undefined ? what : `${what}: ${because}`,
      todo,
      nodes,
      since: new Date(sinceMs).toISOString(),
      isPassing: tone === 'passing',
    })),
    notes: all.filter(({ tone }) => tone === 'note').map(({ text }) => text),
    promises: watchedPromises.map(({ name, holds, severity }) => ({
      ...{ name, holds, severity },
      lost: all.filter(({ promise, tone }) => promise === name && tone === undefined).length,
    })),
  }
}

/** In the table; what only another release knows comes last. */
function placeOf({ promise }: ToldProblem): number {
  const place = watchedPromises.findIndex(({ name }) => name === promise)
  return place === -1 ? watchedPromises.length : place
}

/** `this node` is another one for whoever reads it elsewhere. */
const inWordsOf = ({ name }: Told, { what, ...problem }: ToldProblem): ToldProblem => ({
  ...problem,
  what: what.replaceAll('this node', `node ${name}`),
})

/** node-1 is not node-10. */
const isNamedIn = (what: string, name: string): boolean =>
  what
    .split(`node ${name}`)
    .slice(1)
    .some(rest => !/^[\w-]/.test(rest))

function textFor(self: string, problem: Omit<ClusterProblem, 'text'>): string {
  const { nodes, what } = problem
  const text = textOf(problem)
  const isNamed =
    nodes.length === 0 || nodes.some(({ peerId, name }) => peerId === self || isNamedIn(what, name))
  return isNamed ? text : `on ${nodes.map(({ name }) => name).join(', ')}: ${text}`
}
