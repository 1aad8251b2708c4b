// Follows the steps of a page in a project, and compares the output and exit code of each command with the page.
import { setTimeout } from 'node:timers/promises'
import type { Test } from 'tap'
import { exitCodeOf, matches } from './compare.ts'
import type { CommandStep, Step } from './page.ts'
import type { Project } from './project.ts'
import type { Result } from './shell.ts'

/** What the text around a code block tells the reader about one step. */
export interface Rule {
  /** The reason why the test cannot take this step. */
  readonly skip?: string
  readonly before?: () => unknown
  /** Receives the output of the command. */
  readonly after?: (output: string) => unknown
  /** The expected output, if the page shows it elsewhere. Null accepts any output. */
  readonly output?: string | RegExp | null
  /** By default, the expected output implies the exit code. */
  readonly exitCode?: number | readonly number[]
  /** Repeats the command until its result matches. The command must change nothing. */
  readonly poll?: boolean
  /** Leaves the command running. Its stdout so far must match the expected output. */
  readonly background?: boolean
  /** Patterns for values in this output that differ between runs. */
  readonly masks?: readonly RegExp[]
  readonly timeoutMs?: number
}

/** Each key is a fragment of a command or of a file name, as the page prints it. Its rule applies to all such steps. */
export type Rules = Readonly<Record<string, Rule>>

const startsNode = /glyn-node (start|dev)\b/
const streams = / --(watch|follow)\b|^curl -N |glyn-node consume /
/** These commands change nothing, and read data that is updated asynchronously. */
const readsOnly =
  /^npx glyn-node (query|sql|state|events|story|explain|status|placement|subscribers|snapshot(?! rebuild)|(queries|handlers|processes|consumers|members)(?= *$| +[-#|]| parked| refused))(\s|$)/

const pollTimeoutMs = Number(process.env['POLL_SECONDS'] ?? 90) * 1000
/** After a failure, later steps often cannot succeed, so they are not worth a long wait. */
const pollTimeoutAfterFailureMs = 3000

export async function follow(
  t: Test,
  project: Project,
  steps: readonly Step[],
  rules: Rules = {},
): Promise<void> {
  const nameOf = (step: Step): string => ('file' in step ? step.file : step.command)
  if (steps.length === 0) throw new Error('There are no steps to follow.')
  for (const fragment of Object.keys(rules))
    if (!steps.some(step => nameOf(step).includes(fragment)))
      throw new Error(`No step contains "${fragment}".`)
  for (const step of steps) {
    const applicable = Object.entries(rules).filter(([fragment]) => nameOf(step).includes(fragment))
    const rule: Rule = Object.assign({}, ...applicable.map(([, each]) => each))
    if (rule.skip !== undefined) continue
    await rule.before?.()
    if ('file' in step) project.save(step.file, step.text)
    const output = 'file' in step ? '' : await runStep(t, project, step, rule)
    await rule.after?.(output)
  }
}

/** Checks a command that the page mentions in its text, or a claim about the result. Returns the output. */
export const check = (t: Test, project: Project, command: string, rule: Rule = {}): Promise<string> =>
  runStep(t, project, { location: 'the text', command, output: null }, rule)

async function runStep(t: Test, project: Project, step: CommandStep, rule: Rule): Promise<string> {
  const { location, command } = step
  const printed = rule.output === undefined ? step.output : rule.output
  const expected = typeof printed === 'string' ? project.adapt(printed) : printed
  const exitCodes = [rule.exitCode ?? (typeof expected === 'string' ? exitCodeOf(expected) : 0)].flat()
  const masks = [...(rule.masks ?? []), ...project.masks]
  const isExpected = ({ code, output }: Result): boolean =>
    code !== null &&
    exitCodes.includes(code) &&
    (expected === null ||
      (typeof expected === 'string' ? matches(output, expected, masks) : expected.test(output)))

  const isBackground = rule.background ?? (startsNode.test(command) || streams.test(command))
  const observe = isBackground ? await launch(project, command) : () => project.run(command, rule.timeoutMs)
  const isPolled = isBackground || (rule.poll ?? readsOnly.test(command))
  const patienceMs = t.passing() ? pollTimeoutMs : pollTimeoutAfterFailureMs
  const deadline = performance.now() + (isPolled ? patienceMs : 0)
  let result = await observe()
  for (let pauseMs = 100; !isExpected(result) && performance.now() < deadline; pauseMs *= 2) {
    await setTimeout(Math.min(pauseMs, 2000))
    result = await observe()
  }

  const title = `${location}: ${command.replaceAll(/\s+#.*/g, '').replaceAll(/\s+/g, ' ')}`
  if (isExpected(result)) t.pass(title)
  else {
    t.fail(title, {
      at: null,
      stack: '',
      command: project.adapt(command),
      exitCode: `${result.code}, expected ${exitCodes.join(' or ')}`,
      expectedOutput: String(expected ?? '…'),
      actualOutput: result.output,
      logs: project.logs(),
    })
  }
  return result.output
}

/** Starts a command in the background. While it runs, its exit code counts as 0. */
async function launch(project: Project, command: string): Promise<() => Promise<Result>> {
  const job = startsNode.test(command) ? await project.start(command) : project.background(command)
  return async () => ({ code: job.isRunning() ? 0 : await job.exited(), output: job.stdout() })
}
