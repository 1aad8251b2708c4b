// Formats a count with its noun for messages.

/** Returns `1 event` or `2 events`. Pass `plural` if it is not the singular with an `s`. */
export const counted = (count: number, singular: string, plural = `${singular}s`): string =>
  `${count} ${count === 1 ? singular : plural}`
