// Refuses a statement that compares the column `time` with another spelling of a time. SQLite compares them as text, so
// '2026-01-05 12:00' would precede every event of that day.
//
// The compiled statement shows these comparisons however they are written, also through aliases and subqueries: the column
// has a collation of its own, which SQLite names in each instruction that compares it.
import type { Database } from 'better-sqlite3'
import type { SqlStatement } from '../../readers/query/sql/sql-limits.ts'
import { withoutPreamble } from '../../readers/query/sql/sql-statement.ts'
import { parseMoment } from '../../time/moment.ts'

/** It orders times like the default collation. */
export const timeCollation = 'rtrim'

interface Instruction {
  readonly opcode: string
  readonly p1: number
  readonly p2: number
  readonly p3: number
  readonly p4: string | null
}

const example = '2026-01-05T12:00:00.000Z'
const whole = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{3}Z$/
/** Such a prefix sorts directly before its first instant, so it is right with `>=` and `<`. */
const prefix = /^\d{4}(?:-\d\d(?:-\d\d(?:T\d\d(?::\d\d){0,2})?)?)?$|^(?:current_)?date\(…\)$/
const timeFunction = /^(?:(?:current_)?date|datetime|current_timestamp|unixepoch|julianday)(?=\()/

/** The statement must be valid. Throws RangeError, which names the right spelling. */
export function checkTimeComparisons(
  db: Database,
  { text, parameters }: Pick<SqlStatement, 'text' | 'parameters'>,
): void {
  // As a string, a statement has its parameters in their places. A bare number could change its syntax, as in `a--1`.
  const asText = Object.entries(parameters).map(([name, value]) => [name, value === null ? null : `${value}`])
  const expanded = withoutPreamble(String(db.prepare(text).bind(Object.fromEntries(asText))))
  if (/^explain/i.test(expanded)) return
  const program = db.prepare<[], Instruction>(`explain ${expanded}`).all()
  const constants = constantsOf(program)
  const isOfTime = (one?: Instruction): boolean => one?.p4?.toLowerCase() === `${timeCollation}-8`
  /** The registers of `min(time)` and `max(time)`, whose results have no collation. */
  const extremes = program.flatMap(({ opcode, p3 }, index) =>
    opcode === 'AggStep' && isOfTime(program[index - 1]) ? p3 : [],
  )
  for (const [index, instruction] of program.entries()) {
    const { opcode, p1, p3 } = instruction
    if (!/^(?:Eq|Ne|[LG][te])$/.test(opcode)) continue
    if (!isOfTime(instruction) && !extremes.includes(p1) && !extremes.includes(p3)) continue
    const operands = new Map([...constants, ...timeCallIn(program[index - 1])])
    // An instruction compares the register p3 with p1. A condition is often inverted, which turns `>=` into `<`.
    checkOperand(operands.get(p1), ['Ge', 'Lt'].includes(opcode))
    checkOperand(operands.get(p3), ['Le', 'Gt'].includes(opcode))
  }
}

/** Returns the constants by register. Each is computed once, and keeps its register. */
function constantsOf(program: readonly Instruction[]): ReadonlyMap<number, string> {
  const constants = new Map<number, string>()
  // The constants that need no function come last, between the end of the statement and a jump to its start.
  for (const { opcode, p1, p2, p3, p4 } of program.slice(program[0]?.p2, -1)) {
    if (['String8', 'Integer', 'Int64', 'Real'].includes(opcode)) {
      constants.set(p2, p4 ?? String(p1))
      continue
    }
    const parts = [constants.get(p2), constants.get(p1)]
    // The operands of `60 * 60` are in temporary registers, which later hold other values.
    for (const register of [p1, p2, p3]) constants.delete(register)
    if (opcode === 'Concat' && !parts.includes(undefined)) constants.set(p3, parts.join(''))
  }
  // The others are skipped by `Once` after the first time, so it jumps to the instruction after their function.
  for (const { p2 } of program.filter(({ opcode }) => opcode === 'Once'))
    for (const [register, call] of timeCallIn(program[p2 - 1])) constants.set(register, call)
  return constants
}

/** Returns the register and the name, if the instruction calls one of SQLite's time functions. */
function timeCallIn(instruction: Instruction | undefined): readonly [number, string][] {
  if (instruction?.opcode !== 'Function') return []
  const name = timeFunction.exec(instruction.p4 ?? '')?.[0]
  return name === undefined ? [] : [[instruction.p3, `${name}(…)`]]
}

function checkOperand(value: string | undefined, allowsPrefix: boolean): void {
  if (!value || whole.test(value) || (allowsPrefix && prefix.test(value))) return
  const timeMs = parseMoment(value)
  const spelling = Number.isNaN(timeMs)
    ? `a time such as '${example}', or strftime('%Y-%m-%dT%H:%M:%fZ', …)`
    : `'${new Date(timeMs).toISOString()}'`
  throw new RangeError(
    `time is text, so comparing it with ${value} would select the wrong events. Write ${spelling}`,
  )
}
