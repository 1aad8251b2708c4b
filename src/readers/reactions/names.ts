// A renamed handler or process manager keeps its original name in all stored data. The rename is recorded among the
// checkpoint positions, so that the new name is never mistaken for an original one.

/** The current name of a handler or process manager, and the original name under which its data is stored. */
export interface ReactionNames {
  readonly kind: 'handler' | 'process'
  readonly name: string
  readonly stored: string
}

/** Returns the checkpoint key that records a rename. Earlier releases preserve such keys. */
export const renamedMark = ({ kind, name, stored }: ReactionNames): string =>
  `formerly/${kind}/${name}/${stored}`

/** If `stored` is really the new name of a renamed reaction, returns its original name. */
export function firstNameOf(
  positions: Readonly<Record<string, number>>,
  { kind, stored }: ReactionNames,
): string | undefined {
  const prefix = renamedMark({ kind, name: stored, stored: '' })
  return Object.keys(positions)
    .find(key => key.startsWith(prefix))
    ?.slice(prefix.length)
}

/**
 * Returns the owners of these positions by original name, such as `handler mail`. Those that another handler took over
 * are omitted.
 */
export const ownersOf = (positions: Readonly<Record<string, number>>): readonly string[] => {
  const keys = Object.keys(positions)
  const lookedAfter = new Set(keys.flatMap(key => /^instead\/.*#(.*)$/.exec(key)?.[1] ?? []))
  return keys.flatMap(key => {
    const [, kind, name] = /^(handler|process)\/([^/@]+)(?:@\d+|\/in)?$/.exec(key) ?? []
    return kind === undefined || lookedAfter.has(key) ? [] : [`${kind} ${name}`]
  })
}

/** Annotates each new reaction with the orphaned owners in `before`, because one of them may be its original name. */
export function withLeftBehind<
  Named extends Pick<ReactionNames, 'kind' | 'name'> & { readonly formerly?: string },
>(
  all: readonly Named[],
  before: ReadonlySet<string>,
): readonly (Named & { readonly leftBehind?: readonly string[] })[] {
  const known = new Set(
    all.flatMap(({ kind, name, formerly = name }) => [`${kind} ${name}`, `${kind} ${formerly}`]),
  )
  const unowned = [...before].filter(owner => !known.has(owner))
  return all.map(one => {
    const { kind, name, formerly = name } = one
    const leftBehind = unowned.flatMap(owner => (owner.startsWith(kind) ? owner.slice(kind.length + 1) : []))
    return leftBehind.length === 0 || before.has(`${kind} ${formerly}`) ? one : { ...one, leftBehind }
  })
}

/** Returns the checkpoint keys of a process manager's four reactions. */
export const processKeys = (name: string) => ({
  in: `process/${name}/in`,
  timers: `process/${name}/timers`,
  out: `process/${name}/out`,
  unlisted: `process/${name}/unlisted`,
})
