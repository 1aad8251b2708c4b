// Lets a position token name its history with a short tag, because a restore, a recovery or a regrouping reuses positions
// for other events. A token without a tag is from an earlier release or was written by hand, and is trusted.
import { GlynError } from '../errors.ts'
import { hash32 } from '../partitions/hash.ts'
import { concealIdentity, findLoss, identifyHistory, identityBeforeRegrouping } from './history-identity.ts'
import type { Positions } from './position.ts'
import { entriesAfterStopMax, type Regrouping } from './regrouping.ts'
import { parseToken, tagIn } from './token.ts'

/** What is needed to place a token in a cluster's history. Projections store it, so this is a stored format. */
export interface Lineage {
  readonly identity: string
  readonly regrouped?:
    | { readonly oldEnds: string; readonly newEnds: string; readonly wasStopped: boolean }
    | undefined
}

/** The part of the cluster's state that determines its tokens. */
export interface HistoryState {
  readonly settings?:
    | { readonly clusterId: string; readonly history?: string; readonly regrouped?: Regrouping }
    | undefined
}

/** Returns undefined while the node does not know its cluster's settings. */
export function lineageOf({ settings }: HistoryState): Lineage | undefined {
  if (settings === undefined) return undefined
  const identity = identifyHistory(settings)
  if (settings.regrouped === undefined) return { identity }
  const { oldEnds, newEnds, wasStopped } = settings.regrouped
  return { identity, regrouped: { oldEnds, newEnds, wasStopped } }
}

/** Returns the suffix of the tokens that a cluster issues now, which may be empty. */
export const issuedTag = ({ settings }: HistoryState): string =>
  settings === undefined ? '' : tagOf(identifyHistory(settings))

/** Every outcome needs the tag. */
let last = { identity: '', tag: '' }

/** Hashes only the public part of the history's id, so that a page computes the same tag from a concealed identity. */
export function tagOf(identity: string): string {
  if (identity !== last.identity) {
    const hash = hash32(concealIdentity(identity.split('~')[0] ?? ''))
    last = { identity, tag: `@h${hash.toString(36).padStart(7, '0')}` }
  }
  return last.tag
}

/**
 * Returns the identity of the history that a token names, or undefined if it names none. It searches the known identities
 * and their ancestors. For any other tag, the result is an identity that is related to none.
 */
export function historyIn(token: string, ...known: readonly (string | undefined)[]): string | undefined {
  const tag = tagIn(token)
  if (tag === '') return undefined
  for (let identity of known)
    while (identity) {
      if (tagOf(identity) === tag) return identity
      identity = identity.split('~').slice(2).join('~')
    }
  return tag.slice(1)
}

export interface PlacedToken {
  /** The positions in this history that cover all of the token's events that it has. */
  readonly positions: Positions
  /** `regrouped` has lost no event, but stands for more than the token did. `foreign` may also be from a later history. */
  readonly type: 'same' | 'regrouped' | 'lost' | 'foreign'
}

/** Finds a token's positions in this history. Throws INVALID_ARGUMENT for a malformed token. */
export function placeToken(token: string, lineage: Lineage | undefined): PlacedToken {
  const positions = parseToken(token)
  const reader = { history: lineage && historyIn(token, lineage.identity), positions }
  const loss = findLoss(reader, lineage?.identity)
  if (loss === null) return { type: 'same', positions }
  const old = identityBeforeRegrouping(loss.current)
  if (loss.isRegrouped && lineage?.regrouped !== undefined && old !== undefined) {
    const { oldEnds, newEnds, wasStopped } = lineage.regrouped
    const ends = parseToken(oldEnds)
    const slack = wasStopped ? entriesAfterStopMax : 0
    const isHeld = [...positions].every(([partition, index]) => index <= (ends.get(partition) ?? 0) + slack)
    if (isHeld && findLoss(reader, old) === null) return { type: 'regrouped', positions: parseToken(newEnds) }
  }
  const kept = new Map([...loss.kept].filter(([, index]) => index > 0))
  return { type: loss.isRelated ? 'lost' : 'foreign', positions: kept }
}

/** Returns the positions that a wait for this token must reach. Throws HISTORY_TRUNCATED if its events are not here. */
export function positionsToReach(token: string, lineage: Lineage | undefined): Positions {
  const { type, positions } = placeToken(token, lineage)
  if (type === 'same' || type === 'regrouped') return positions
  throw foreignToken(token, type, 'Use a new token, or none')
}

export function foreignToken(
  token: string,
  type: Exclude<PlacedToken['type'], 'same'>,
  advice: string,
): GlynError {
  const problem = {
    regrouped: 'is from before a regrouping, which changed all positions',
    lost: 'has entries that this cluster does not have, because it was restored, recovered or regrouped',
    foreign: 'is from another cluster',
  }[type]
  return new GlynError('HISTORY_TRUNCATED', `the position token ${token} ${problem}. ${advice}`)
}
