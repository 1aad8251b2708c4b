// Who hears whom. That this node has no contact with a member says nothing about that member: the way between the two may be blocked, and
// a third one may reach both. So members that miss another one tell the others whom they hear and whom they miss, and are told the same in
// return. While everybody hears everybody, nothing is said.
//
// A member that does not answer has said nothing: it neither hears the missing one nor misses it.
import type { Cancel, Clock } from '../core/clock.ts'
import { decodeJson, encodeJson } from '../core/json.ts'
import type { Log } from '../core/log.ts'
import type { Mesh } from '../mesh/mesh.ts'
import type { Rpc } from '../mesh/rpc.ts'
import { repeat } from '../time/waiting.ts'
import { type ClusterState, checkMember, members } from './cluster-state.ts'

const contactsMethod = 'cluster.contacts'
const lookMs = 1000
const answerMsMax = 1000
/** That a member hears another one holds for so long: it is asked again meanwhile. */
const freshMs = 5000
/**
 * A link that is away at so many looks in a row costs the two their leaderships. Looks are counted, not time: a node that stood still has not
 * yet read the answers that came meanwhile.
 */
const lostLooksMin = 3
/** The same for a member that has just started: it dials and greets all others while it is busiest. */
const firstLostLooksMin = 10
/** Members of an older release do not count: what they miss for so long is lost. */
const olderLostMsMin = 2000
/** A link that is back for so long gives the leaderships back. */
const backMsMin = 10_000

/** Peer ids of members, as one of them sees them. */
interface Report {
  readonly heard: readonly string[]
  readonly missed: readonly string[]
  /** Those of the missed that are so for a while. Only it can tell: its next report may be late. An older release does not say. */
  readonly lost?: readonly string[] | undefined
}

/** Two members without contact, though both work. Peer ids, in the order of the alphabet. */
export type LostLink = readonly [string, string]

const linkOf = (one: string, other: string): LostLink => (one < other ? [one, other] : [other, one])

export interface MemberContacts {
  start(): void
  stop(): void
  /** This node hears a peer again, or not any more. */
  changed(peerId: string): void
  /** Others that have just said that they hear this member. */
  hearersOf(peerId: string): readonly string[]
  /** This node hears it, or somebody has just said so. */
  isThere(peerId: string): boolean
  /** Between members that both work, as far as anybody has said. */
  lostLinks(): readonly LostLink[]
  /**
   * How many of them a member has; what comes and goes within seconds does not count. Those that are back only just count for others, not for
   * this node: they are a reason to give no leadership, and none to give one up.
   */
  lastingLossesOf(peerId: string): number
  /** Grows when any answer here may be another, but for what `isHeard` says. */
  revision(): number
}

export function createMemberContacts(init: {
  readonly mesh: Pick<Mesh, 'peerId' | 'onPeerChange'>
  /** Without detours: it is about the ways themselves. */
  readonly rpc: Rpc
  readonly clock: Clock
  readonly log: Log
  readonly state: () => ClusterState
  /** Whether a member is connected, and answers. */
  readonly isHeard: (peerId: string) => boolean
}): MemberContacts {
  const { mesh, rpc, clock, log, state, isHeard } = init
  const reports = new Map<string, Report & { readonly atMs: number }>()
  /** By member: at how many more looks it has to be missed to be lost. */
  let looksLeft = new Map<string, number>()
  /** Links that are lost for a while, or have been lately. */
  const losses = new Map<string, { readonly link: LostLink; readonly lastAt: number }>()
  /** What follows from the reports, as of the last review. */
  let hearers: ReadonlyMap<string, readonly string[]> = new Map()
  let links: readonly LostLink[] = []
  let linksSince: ReadonlyMap<string, number> = new Map()
  let lasting: readonly LostLink[] = []
  let revision = 0
  let cancel: Cancel = () => {}
  let isRunning = false
  let isLooking = false
  let isDue = false

  const others = (): readonly string[] =>
    members(state()).flatMap(({ peerId }) => (peerId === mesh.peerId ? [] : [peerId]))
  const ownReport = (): Report => {
    const { true: heard = [], false: missed = [] } = Object.groupBy(others(), peerId => `${isHeard(peerId)}`)
    return { heard, missed, lost: missed.filter(peerId => looksLeft.get(peerId) === 0) }
  }
  const isThere = (peerId: string): boolean =>
    peerId === mesh.peerId || isHeard(peerId) || hearers.has(peerId)

  function take(from: string, { heard, missed, lost }: Report): void {
    reports.set(from, { heard, missed, lost, atMs: clock.now() })
    review()
  }

  /**
   * That a member hears another one counts for a while. That it misses one counts until it says otherwise, or is not in contact any more.
   */
  function review(): void {
    const now = clock.now()
    for (const peerId of reports.keys()) if (!isHeard(peerId)) reports.delete(peerId)
    const before = JSON.stringify([...hearers, links])
    const found = new Map<string, string[]>()
    for (const [peerId, { heard, atMs }] of reports)
      for (const other of now - atMs <= freshMs ? heard : [])
        found.set(other, [...(found.get(other) ?? []), peerId])
    hearers = found
    links = linksTo(({ missed }) => missed)
    linksSince = new Map(links.map(link => [link.join(), linksSince.get(link.join()) ?? now]))
    const isOld = (link: LostLink): boolean => now - (linksSince.get(link.join()) ?? now) >= olderLostMsMin
    lasting = linksTo(({ missed, lost }, from) => lost ?? missed.filter(to => isOld(linkOf(from, to))))
    if (JSON.stringify([...hearers, links]) !== before) revision += 1
    for (const link of lasting) {
      if (!losses.has(link.join())) log.debug({ link }, 'cluster: two members have lost each other')
      losses.set(link.join(), { link, lastAt: now })
    }
    for (const [name, { lastAt }] of losses) if (now - lastAt >= backMsMin) losses.delete(name)
  }

  /** From each member to those of its report that work. */
  function linksTo(endsOf: (report: Report, from: string) => readonly string[]): readonly LostLink[] {
    const found = new Map<string, LostLink>()
    for (const [peerId, report] of [[mesh.peerId, ownReport()] as const, ...reports])
      for (const other of endsOf(report, peerId).filter(isThere)) {
        const link = linkOf(peerId, other)
        found.set(link.join(), link)
      }
    return [...found.values()].sort((a, b) => (a.join() < b.join() ? -1 : 1))
  }

  async function exchange(peerId: string, report: Report): Promise<void> {
    try {
      const answer = await rpc.request(peerId, contactsMethod, encodeJson(report), { timeoutMs: answerMsMax })
      take(peerId, decodeJson(answer))
    } catch (error) {
      log.debug({ peer: peerId, error: String(error) }, 'cluster: a member did not say whom it hears')
    }
  }

  function countLook(): void {
    const leftOf = (peerId: string): number => {
      if (isHeard(peerId)) return lostLooksMin
      const left = looksLeft.get(peerId) ?? firstLostLooksMin
      // The longer nobody hears it, the likelier it comes back by a start.
      return isThere(peerId) ? Math.max(0, left - 1) : Math.min(firstLostLooksMin, left + 1)
    }
    looksLeft = new Map(others().map(peerId => [peerId, leftOf(peerId)]))
  }

  /** One at a time; what changes meanwhile is told at once after it. */
  async function look(): Promise<void> {
    isDue = true
    if (isLooking) return
    isLooking = true
    while (isDue && isRunning) {
      isDue = false
      const report = ownReport()
      // Whoever said that it misses somebody is asked until it says otherwise: that it could not tell may be why nobody heard it.
      const asked = report.heard.filter(
        peerId => report.missed.length > 0 || (reports.get(peerId)?.missed.length ?? 0) > 0,
      )
      await Promise.all(asked.map(peerId => exchange(peerId, report)))
      review()
    }
    isLooking = false
  }

  /** They have met. An answer begins the count anew; a connection that is made and breaks between two looks does not. */
  function changed(peerId: string): void {
    const left = isHeard(peerId) ? lostLooksMin : (looksLeft.get(peerId) ?? lostLooksMin)
    looksLeft.set(peerId, Math.min(left, lostLooksMin))
    void look()
  }

  rpc.serve(contactsMethod, (from, body) => {
    checkMember(state(), from)
    take(from, decodeJson(body))
    return encodeJson(ownReport())
  })

  return {
    start() {
      isRunning = true
      cancel = repeat(clock, lookMs, () => {
        countLook()
        void look()
      })
      mesh.onPeerChange((peerId, isConnected) => {
        if (!isConnected) changed(peerId)
      })
    },
    stop() {
      isRunning = false
      cancel()
    },
    changed,
    hearersOf: peerId => hearers.get(peerId) ?? [],
    isThere,
    lostLinks: () => links,
    lastingLossesOf(peerId) {
      const counted = peerId === mesh.peerId ? lasting : [...losses.values()].map(({ link }) => link)
      return counted.filter(link => link.includes(peerId)).length
    },
    revision: () => revision,
  }
}
