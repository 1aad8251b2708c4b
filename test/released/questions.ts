// What is asked of the data of a release, on the command line: by the release itself when they are recorded, and by each later
// one since.

/** Of the node that goes on with a data directory, and of one that was restored from a backup. */
export const questions: readonly (readonly string[])[] = [
  ['events'],
  ['state', 'person', 'ann'],
  ['state', 'person', 'bob'],
  ['state', 'account', 'ann'],
  ['state', 'glyn.process.savings', 'ann'],
  ['query', 'balances', 'all'],
  ['queries', 'parked', 'balances'],
  // Sent again: each is answered with its first outcome.
  ['send-command', 'account', 'ann', 'Deposit', 'amount:=5', '--id', 'deposit-1'],
  ['send-command', 'account', 'ann', 'Withdraw', 'amount:=2', '--id', 'withdraw-1'],
]

/** Releases before 0.10.0 listed events partition by partition, so only the order within each must stay. */
export const comparable = (question: readonly string[], lines: readonly object[]) =>
  question[0] === 'events' ? lines.toSorted((a, b) => a.position.partition - b.position.partition) : lines

/** A token ends with the tag of its history, which a restore changes. Without the tag, it matches the new token. */
export const withoutTags = (answers: string): string => answers.replaceAll(/("token": *"[\d:,]+@)\w+/g, '$1')
