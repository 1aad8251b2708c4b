// Confirms an irreversible action by making the user type a name.
import { createInterface } from 'node:readline/promises'
import { GlynError } from '../../core/errors.ts'
import { createPaint, type Io, write } from '../io.ts'

/** The action's wording in messages, such as `forgetting` and `forgotten`. */
export interface Irrevocable {
  readonly what: string
  readonly done: string
}

/** Throws INVALID_ARGUMENT if there is no terminal to prompt on. */
export function requireTerminal({ stdin, stderr }: Io, { what }: Irrevocable): void {
  if (stdin.isTTY === true && stderr.isTTY === true) return
  throw new GlynError(
    'INVALID_ARGUMENT',
    `${what} cannot be undone, and there is no terminal to confirm it on; add --yes`,
  )
}

/** Throws INVALID_ARGUMENT if there is no terminal, or if the answer is not `word`. */
export async function confirm(io: Io, word: string, text: string, action: Irrevocable): Promise<void> {
  requireTerminal(io, action)
  const paint = createPaint(io, io.stderr)
  const lines = createInterface({ input: io.stdin, output: io.stderr })
  try {
    await write(io.stderr, `${paint('red', 'This cannot be undone.')} ${text}\n`)
    const answer = await lines.question(`Type ${word} to continue: `)
    if (answer.trim() === word) return
  } finally {
    lines.close()
  }
  throw new GlynError(
    'INVALID_ARGUMENT',
    `nothing was ${action.done}, because the confirmation did not match`,
  )
}
