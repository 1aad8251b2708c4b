// A client's session: the positions of its own commands, by aggregate type. Its questions carry them in the option
// `written`, so that any node can wait for those that the query reads. This file also runs in browsers.
//
// The option is an HTTP preference (RFC 7240): `written="order=3:17@h0k3x9qa&seat=…"`.
import { GlynError } from '../../core/errors.ts'
import type { Position } from '../../core/history/position.ts'
import { packToken, tagIn } from '../../core/history/token.ts'

/** Proxies limit the size of a header. A longer list is merged into one token for all types. */
const charactersMax = 2000

/** The option of a question that accepts an answer without the client's own writes. */
export interface StaleOption {
  /** Answers at once, even if the query has not yet processed this client's own commands. */
  readonly stale?: boolean
}

/** Clients set this option from their session. */
export interface WrittenOption {
  readonly written?: string | undefined
}

export interface OwnWrites {
  /** Records a command. `token` names its history. */
  add(type: string, position: Position, token?: string): void
  /** Replaces `stale` with `written`. Throws INVALID_ARGUMENT. */
  applyTo<Options extends object>(options: Options & StaleOption): Omit<Options, 'stale'> & WrittenOption
}

export function createOwnWrites(): OwnWrites {
  const byType = new Map<string, Map<number, number>>()
  let tag = ''
  /** Undefined after a change. */
  let written: string | undefined

  function format(): string {
    const tokens = [...byType].map(([type, positions]) => [type, packToken(positions) + tag] as const)
    const text = formatWritten(tokens)
    if (text.length <= charactersMax) return text
    const all = new Map<number, number>()
    for (const positions of byType.values()) for (const entry of positions) advance(all, ...entry)
    return formatWritten([[anyType, packToken(all) + tag]])
  }

  return {
    add(type, { partition, index }, token = '') {
      const named = tagIn(token) || tag
      // After a restore or a regrouping, the earlier positions mean other entries.
      if (tag !== '' && named !== tag) byType.clear()
      tag = named
      const positions = byType.get(type) ?? new Map<number, number>()
      byType.set(type, positions)
      advance(positions, partition, index)
      written = undefined
    },
    applyTo({ stale = false, ...options }) {
      if (typeof stale !== 'boolean') throw new GlynError('INVALID_ARGUMENT', 'stale must be true or false')
      if (stale || byType.size === 0) return options
      written ??= format()
      return { ...options, written }
    },
  }
}

function advance(positions: Map<number, number>, partition: number, index: number): void {
  if (index > (positions.get(partition) ?? 0)) positions.set(partition, index)
}

/** Stands for commands of unknown types. No aggregate type is empty. */
export const anyType = ''

type Written = readonly (readonly [type: string, token: string])[]

export const formatWritten = (tokens: Written): string =>
  `written="${tokens.map(([type, token]) => `${encodeURIComponent(type)}=${token}`).join('&')}"`

/** Ignores other preferences. */
export const parseWritten = (preferences: string): Written => [
  ...new URLSearchParams(/\bwritten="([^"]*)"/.exec(preferences)?.[1]),
]

/** Returns the header that carries the option. */
export const writtenHeader = (written: string | undefined): Readonly<Record<string, string>> =>
  written === undefined ? {} : { prefer: written }
