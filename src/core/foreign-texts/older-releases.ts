// What releases up to 0.8.0 say only in words. Those releases read the same words in our errors, so the words are part
// of the protocol. A pattern matches only the beginning of a message, which never quotes an id or an event.
import { type ErrorBody, type GlynError, hasCode, toErrorBody } from '../errors.ts'
import type { Fault } from '../failures/faults.ts'

/** Members that understand this level send the causes of their errors, and the subjects of their problems, as fields. */
export const levelForFaults = 9

const refusals = {
  route: /^there is no GET /,
  projectionRoute:
    /^there is no (PUT|POST) \S*\/v1\/projections\/|^projections\.\w+: the members that were asked run an older/,
  subjectRoute: /^there is no POST \S*\/v1\/subjects\/find/,
  afterNow: /^token is "now"/,
  historyParameter: /^GET \S+ has no parameter "history"/,
  // The parameter of the probe in `client/decoding-proxy.ts` is refused with the name of the route that it has reached.
  decodedProbe: /^GET \S+:id\/events /,
}

/** Whether a node has refused a request, because it does not know this part of it. */
export const isRefusalOf = (error: unknown, what: keyof typeof refusals): error is GlynError =>
  hasCode(error, 'INVALID_ARGUMENT') && refusals[what].test(error.message)

/** Whether a member does not serve an RPC method whose name begins like this. */
export const isUnsupportedPrefix = (error: unknown, prefix: string): error is GlynError =>
  hasCode(error, 'INVALID_ARGUMENT') && error.message.startsWith(`rpc method is "${prefix}`)

/** Whether a member does not serve this RPC method. */
export const isUnsupportedMethod = (error: unknown, method: string): boolean =>
  isUnsupportedPrefix(error, `${method}"`)

/** Releases up to 0.4.0 list all their methods in that error, which would fill the screen in `status`. */
export const withoutMethodList = (message: string, explanation: string): string =>
  message.replace(/^(rpc method is "[^"]*"); served here: .*$/s, `$1${explanation}`)

/** Whether the command id was already used by another aggregate of the command's group. */
export const isUsedInGroup = (error: unknown, commandId: string): boolean =>
  hasCode(error, 'INVALID_ARGUMENT') &&
  error.message.startsWith(`the command id ${commandId} was already sent`)

/** Whether a stored rejection says that this aggregate has ended, and not another one of its group. */
export const isEndOf = (
  rejection: { readonly code: string; readonly message: string },
  name: string,
): boolean => rejection.code === 'AGGREGATE_ENDED' && rejection.message.startsWith(`${name} has ended`)

/** Whether a line of an erasure's report is about the database files. A leader of 0.4.0 has no such line. */
export const isStoreLine = (text: string): boolean => text.startsWith('glyn.db')

/** Whether a note of `status` is about a build. The notes of all releases are plain strings. */
export const isBuildNote = (note: string): boolean => /^(on [^:]+: )?query \S+ is being built on /.test(note)

// These are literals, so that a bundler can drop them.
const faults: readonly (readonly [Fault, RegExp])[] = [
  [
    'archive',
    /^(old events|partition \d+: the events of the entries \d+ to \d+) rest in the archive (\S+ )?only, and /,
  ],
  ['version', /^(\$process\S+: handle\(\w+\) threw: )?the instance waits for another version of the code: /],
  [
    'level',
    /^\$process\S+: handle\(\w+\) threw: (moving a timer|on: \S+|[\w(…)]+) waits for the cluster's level: /,
  ],
  ['misfit', /^\$process\S+: handle\(\w+\) threw: the stored instance does not fit the code: /],
  ['descriptors', /^(store \S+: )?(too few file descriptors are left|E[MN]FILE: )/],
  ['threads', /^(store \S+: )?the system allows no more threads/],
  ['space', /^store \S+: the disk is full/],
  ['readOnly', /^store \S+: the volume is read-only/],
]

/** Adds the cause to an error that an older release has sent. */
export function withOlderFault<Sent extends { readonly message: string }>(error: Sent): Sent {
  const [fault] = faults.find(([, pattern]) => pattern.test(error.message)) ?? []
  return fault === undefined ? error : { ...error, fault }
}

/** Between members, an error without a cause has `fault: null`, which tells it from an error of an older release. */
export type PeerErrorBody = Omit<ErrorBody, 'fault'> & { readonly fault?: string | null }

export const toPeerBody = (error: unknown): PeerErrorBody => {
  const body = toErrorBody(error)
  return { ...body, fault: body.fault ?? null }
}

export const fromPeerBody = ({ fault, ...body }: PeerErrorBody): ErrorBody =>
  fault === undefined ? withOlderFault(body) : fault === null ? body : { ...body, fault }

/** Reads the subject of a problem, such as `query mails has parked 2 failed entries`. */
export function olderSubjectOf(
  what: string,
): { readonly kind: string; readonly name: string; readonly hasFailures: boolean } | undefined {
  const [, kind, name = '', rest = ''] =
    /^(?:(?:an?|\d+) commands? or (?:an )?events? of )?(query|handler|activity(?= \S+ (?:has parked|is (?!paused)))|process|consumer) ([\w.-]+)(.*)/.exec(
      what,
    ) ?? []
  if (kind === undefined) return undefined
  return { kind: kind.replace('activity', 'handler'), name, hasFailures: /parked|refused|fail/.test(rest) }
}
