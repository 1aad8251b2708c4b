// Turns the output of user code into log lines, because the node's stdout is reserved for command results. The plugin's
// own thread truncates and rate-limits the output, so the main thread receives only a few lines.
import { cutText, textLengthMax } from './error-text.ts'

export const linesPerSecondMax = 200
const secondMs = 1000

/** One line of output, the number of dropped lines, or a warning of glyn-node itself. */
export type Output = { readonly line: string } | { readonly dropped: number } | { readonly warning: string }

/** The message that carries output. A thread sends it in addition to the messages of its kind of plugin. */
export interface OutputMessage {
  readonly output: Output
}

let warn = (warning: string): void => process.emitWarning(warning)

/** Writes a warning to the node's log from a plugin's thread. Anywhere else, it is a warning of the process. */
export const warnOperator = (warning: string): void => warn(warning)

/** Redirects this thread's stdout and stderr to `print`, skipping empty lines. */
export function takeOutput(print: (output: Output) => void): void {
  warn = warning => print({ warning })
  let lines = 0
  let untilMs = 0
  let timer: NodeJS.Timeout | undefined
  const endSecond = (): void => {
    clearTimeout(timer)
    if (lines > linesPerSecondMax) print({ dropped: lines - linesPerSecondMax })
    lines = 0
  }
  const count = (line: string): void => {
    const nowMs = performance.now()
    if (nowMs >= untilMs) {
      endSecond()
      untilMs = nowMs + secondMs
      timer = setTimeout(endSecond, secondMs).unref()
    }
    lines += 1
    if (lines <= linesPerSecondMax) print({ line })
  }
  for (const stream of [process.stdout, process.stderr]) {
    const { write, end } = createLineBreaker(count)
    process.on('exit', end)
    // All output passes through these two methods, including Node's own warnings.
    const overrides = {
      _write(chunk: string | Uint8Array, _encoding: string, done: () => void) {
        write(typeof chunk === 'string' ? chunk : Buffer.from(chunk).toString())
        done()
      },
      _writev: null,
    }
    Object.assign(stream, overrides)
  }
  process.on('exit', endSecond)
}

/** Splits text into lines, and keeps only the beginning of a long line. */
function createLineBreaker(onLine: (line: string) => void) {
  let line = ''
  const add = (text: string): void => {
    // Keep one extra character, so that `cutText` marks the line as truncated.
    line += text.slice(0, textLengthMax + 1 - line.length)
  }
  const end = (): void => {
    if (line !== '') onLine(cutText(line))
    line = ''
  }
  return {
    write(text: string) {
      let begin = 0
      for (const { index } of text.matchAll(/[\r\n]/g)) {
        add(text.slice(begin, index))
        end()
        begin = index + 1
      }
      add(text.slice(begin))
    },
    end,
  }
}
