// The name of an aggregate, `type/id`, as it appears in messages and as a key of maps.

export const aggregateName = ({ type, id }: { readonly type: string; readonly id: string }): string =>
  `${type}/${id}`

/** The name of the aggregate that a stored row belongs to. */
export const aggregateNameOfRow = (row: {
  readonly aggregateType: string
  readonly aggregateId: string
}): string => `${row.aggregateType}/${row.aggregateId}`
