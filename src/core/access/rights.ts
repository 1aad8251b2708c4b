// Parses the permissions of access tokens (`execute bank_account/* DepositMoney`), and checks calls against them and
// against those of users.
import { GlynError } from '../errors.ts'
import { type FixedParameters, isSentAs } from './fixed-parameters.ts'

/**
 * The verbs of permissions, each with its arguments. In an argument, `*` matches any characters. An omitted argument
 * matches everything.
 */
export const verbs = {
  execute: ['type', 'id', 'command'],
  load: ['type', 'id'],
  events: ['type', 'id'],
  append: ['type', 'id'],
  delete: ['type', 'id'],
  query: ['name', 'question'],
  sql: ['name'],
  consume: ['name'],
  publish: ['type'],
  metrics: [],
  status: [],
  operate: [],
  forget: [],
} as const satisfies Readonly<Record<string, readonly Subject[]>>

type Subject = 'type' | 'id' | 'command' | 'name' | 'question'

export type Verb = keyof typeof verbs

/** The target of a call. An omitted field stands for any value. */
export type About = Readonly<Partial<Record<Subject, string>>>

/** The permission for everything, including the management of access tokens. */
export const everything = '*'

/** For each verb, the stronger verbs that imply it. */
const includedIn: Readonly<Partial<Record<Verb, readonly Verb[]>>> = {
  status: ['operate'],
  metrics: ['status', 'operate'],
}

/** A wildcard pattern, split at each `*`. A pattern of one piece matches that text literally. */
export type Pattern = readonly string[]

export const startingWith = (prefix: string): Pattern => [prefix, '']

/** A parsed permission. */
export interface Permission {
  readonly verb: Verb | typeof everything
  readonly patterns: readonly Pattern[]
  /** Restricts a user's question. `covers` ignores it, so the answering node must also call {@link choicesFor}. */
  readonly fixed?: FixedParameters
  /** The only other parameters that the question may pass. If omitted, all others are free. */
  readonly free?: readonly string[]
}

export type Rights = readonly Permission[]

/** A named access token, as stored in the controller's log. Only its holder knows the secret. */
export interface AccessToken {
  readonly name: string
  /** SHA-256 of the token, in hex. */
  readonly hash: string
  /**
   * Permissions, such as `execute bank_account/* DepositMoney`, `query balance` or `metrics`. `*` allows everything.
   */
  readonly may: readonly string[]
  /** The creation time. Like `expires`, it is ISO 8601 in UTC. @format date-time */
  readonly created: string
  /** If omitted, the token is valid until it is revoked. */
  readonly expires?: string
}

export const isExpired = ({ expires }: AccessToken, now: string): boolean =>
  expires !== undefined && expires <= now

/** Throws INVALID_ARGUMENT for a malformed permission. */
export const parseRights = (texts: readonly string[]): Rights => texts.map(parseRight)

/** Parses a stored token's permissions, ignoring verbs that only a newer release knows. */
export const knownRights = (texts: readonly string[]): Rights =>
  texts.filter(text => text.trim() === everything || isVerb(wordsOf(text)[0])).map(parseRight)

const isVerb = (word = ''): word is Verb => Object.hasOwn(verbs, word)
const wordsOf = (text: string): readonly string[] => text.trim().split(/\s+/)

function parseRight(text: string): Permission {
  const [verb, ...words] = wordsOf(text)
  if (verb === everything && words.length === 0) return { verb, patterns: [] }
  if (!isVerb(verb)) return refuse(text)
  const subjects: readonly Subject[] = verbs[verb]
  // An aggregate is written as one word. Its type has no slash, but its id may have some.
  const [aggregate = everything, ...others] = words
  const slash = aggregate.indexOf('/')
  const args = !subjects.includes('id')
    ? words
    : slash === -1
      ? [aggregate, everything, ...others]
      : [aggregate.slice(0, slash), aggregate.slice(slash + 1), ...others]
  if (args.length > subjects.length || args.includes('')) refuse(text)
  return { verb, patterns: subjects.map((_, index) => (args[index] ?? everything).split(everything)) }
}

const isAnything = (pattern: Pattern): boolean => pattern.length > 1 && pattern.every(piece => piece === '')

function matches([first = '', ...others]: Pattern, text: string): boolean {
  const last = others.pop()
  if (last === undefined) return text === first
  if (!text.startsWith(first) || !text.endsWith(last)) return false
  let from = first.length
  for (const piece of others) {
    const index = text.indexOf(piece, from)
    if (index === -1) return false
    from = index + piece.length
  }
  return from + last.length <= text.length
}

function refuse(text: string): never {
  const allowed = Object.keys(verbs).map(verb =>
    formatNeed(verb as Verb, {
      type: '<type>',
      id: '<id>',
      command: '<command>',
      name: '<name>',
      question: '<question>',
    }),
  )
  throw new GlynError(
    'INVALID_ARGUMENT',
    `the permission is ${JSON.stringify(text)}; allowed: ${allowed.join(', ')}, or ${everything} for everything`,
  )
}

/**
 * Returns whether the permissions cover a call. Normally, a field omitted from `about` must be allowed for every value.
 * With `isPart`, some value is enough, and the caller must check each item later.
 */
export function covers(
  rights: Rights,
  verb: Verb,
  { about, isPart = false }: { readonly about: About; readonly isPart?: boolean },
): boolean {
  const subjects: readonly Subject[] = verbs[verb]
  return rights.some(
    right =>
      right.verb === everything ||
      includedIn[verb]?.includes(right.verb) === true ||
      (right.verb === verb &&
        subjects.every((subject, index) => {
          const value = about[subject]
          const pattern = right.patterns[index] ?? []
          return value === undefined ? isPart || isAnything(pattern) : matches(pattern, value)
        })),
  )
}

/** Returns the fixed parameters of the permissions that cover this question, or `any` if one of them fixes none. */
export function choicesFor(
  rights: Rights,
  {
    name,
    question,
    parameters,
  }: { readonly name: string; readonly question: string; readonly parameters: unknown },
): readonly FixedParameters[] | 'any' {
  const choices: FixedParameters[] = []
  for (const right of rights) {
    if (!covers([right], 'query', { about: { name, question } })) continue
    if (!allowsParameters(right, parameters)) continue
    if (right.fixed === undefined) return 'any'
    choices.push(right.fixed)
  }
  return choices
}

/** Returns those of `names` that the permission neither fixes nor leaves free. */
export const unnamedBy = ({ fixed = {}, free }: Permission, names: readonly string[]): readonly string[] =>
  free === undefined ? [] : names.filter(name => !Object.hasOwn(fixed, name) && !free.includes(name))

function allowsParameters(right: Permission, parameters: unknown): boolean {
  if (right.fixed !== undefined && !isSentAs(right.fixed, parameters)) return false
  if (right.free === undefined) return true
  const sent = Object.entries(parameters ?? {}).flatMap(([name, value]) => (value === undefined ? [] : name))
  return unnamedBy(right, sent).length === 0
}

/** A call of a user. A question also has its parameters, as they were sent. */
export interface UserCall {
  readonly verb: Verb
  readonly about: About
  readonly parameters?: unknown
}

export const coversCall = (rights: Rights, { verb, about, parameters }: UserCall): boolean =>
  rights.some(
    right => right.verb === verb && covers([right], verb, { about }) && allowsParameters(right, parameters),
  )

export const coversEverything = (rights: Rights): boolean => rights.some(({ verb }) => verb === everything)

/** Formats the permission that a call needs. Returns null if that permission would also allow other names. */
export function formatNeed(verb: Verb, about: About): string | null {
  const subjects: readonly Subject[] = verbs[verb]
  // A space would start the next argument, and a slash in a type would start the id.
  const isWord = (subject: Subject): boolean =>
    (subject === 'type' ? /^[^\s*/]+$/ : /^[^\s*]+$/).test(about[subject] ?? 'anything')
  if (!subjects.every(isWord)) return null
  const words = subjects.map(subject => about[subject] ?? everything)
  if (subjects.includes('id')) words.splice(0, 2, `${words[0]}/${words[1]}`)
  while (words.at(-1) === everything || words.at(-1) === `${everything}/${everything}`) words.pop()
  return [verb, ...words].join(' ')
}
