// Tells a terminal how to present a record of the log. The key is a symbol, so that JSON logs never contain the hints.

export const terminalHints: unique symbol = Symbol('terminalHints')

export interface TerminalHints {
  /** The record needs nobody's attention, so a terminal shows it only at the debug level. */
  readonly isRoutine?: boolean
  /** The message says everything, so a terminal shows the fields only at the debug level. */
  readonly isComplete?: boolean
  /** What the record is about, such as `query balance`. It replaces a start of the same subject that is not shown yet. */
  readonly subject?: string
  /** The record announces work. A terminal shows it only if the next record of its subject takes a while. */
  readonly isStart?: boolean
  /** For an error of the application's code: a sentence that says what still works. */
  readonly effect?: string | undefined
  /** The stack of an error of the application's code, if no field has it. */
  readonly stack?: string | null | undefined
}

export type HintFields = { readonly [terminalHints]?: TerminalHints }

/** Returns fields for a record, which may be spread among others. */
export const hints = (values: TerminalHints): HintFields => ({ [terminalHints]: values })

export const routine: HintFields = hints({ isRoutine: true })
