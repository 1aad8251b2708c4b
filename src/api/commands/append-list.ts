// An internal option of `append`, with which an import keeps the order of its file.

/**
 * The option's value is any object that identifies a list. Readers receive the appends of all calls with that object in
 * their order, across aggregates. Once one of them has no result, the later ones fail too. Over HTTP, a list is one
 * request with `Prefer: in-order`.
 */
export const inList = Symbol('inList')

export interface ListOption {
  readonly [inList]?: object | undefined
}
