// Parses the flags of a developer tool. `--help` prints the usage, and a mistake prints one line without a stack trace.
import { type ParseArgsConfig, parseArgs } from 'node:util'

type Options = NonNullable<ParseArgsConfig['options']>
type Values<T extends Options> = ReturnType<typeof parseArgs<{ options: T }>>['values']

/** Exits with 0 after `--help`, and with 2 for an unknown flag or a missing value. */
export function parseFlags<T extends Options>(usage: string, options: T): Values<T> {
  if (process.argv.slice(2).some(flag => flag === '--help' || flag === '-h')) {
    process.stdout.write(`${usage}\n`)
    process.exit(0)
  }
  try {
    return parseArgs({ options }).values
  } catch (error) {
    if (!(error instanceof TypeError) || !('code' in error)) throw error
    const known = Object.keys(options).map(name => `--${name}`)
    return exitWithUsageError(`${error.message.split('. ')[0]}; allowed: ${[...known, '--help'].join(', ')}`)
  }
}

/** Takes `--name value` or `--name=value` out of arguments that are otherwise passed on. A missing value is the empty string. */
export function takeFlag(
  args: readonly string[],
  name: string,
): { value: string | undefined; others: string[] } {
  const isFlag = (arg: string): boolean => arg === name || arg.startsWith(`${name}=`)
  const others = [...args]
  const index = others.findIndex(isFlag)
  if (index === -1) return { value: undefined, others }
  const [flag = '', value = flag.slice(name.length + 1)] = others.splice(
    index,
    others[index] === name ? 2 : 1,
  )
  if (others.some(isFlag)) exitWithUsageError(`${name} is repeated. Give it once for each run.`)
  return { value, others }
}

/** Prints a usage error and exits with 2. */
export function exitWithUsageError(message: string): never {
  process.stderr.write(`${message}\n`)
  return process.exit(2)
}
