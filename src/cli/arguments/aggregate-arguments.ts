// Lets every command that takes `<type> <id>` also take `type/id`, which is how the CLI prints an aggregate.
import type { Command } from 'commander'

/** Splits the first word at its first slash. A type never has one, but an id may. */
export function splitAggregate([first, ...rest]: readonly string[]): readonly string[] {
  if (first === undefined) return []
  return [...(/^([^/]+)\/(.+)$/s.exec(first)?.slice(1) ?? [first]), ...rest]
}

export function acceptAggregateName(command: Command): void {
  const [type, id] = command.registeredArguments
  // The only argument of `story` is already a name, or the id of an event.
  if (type?.name() !== 'type' || id?.name() !== 'id' || command.name() === 'story') return
  const needsId = id.required
  // Commander checks the arguments before any hook runs. The usage still shows the id as required.
  command.usage(command.usage())
  id.argOptional()
  command.hook('preAction', (_, running) => {
    if (running !== command) return
    const { registeredArguments, args } = command
    const hasRoom = registeredArguments.at(-1)?.variadic === true || args.length < registeredArguments.length
    const words = hasRoom ? splitAggregate(args) : args
    if (needsId && words.length < 2)
      command.error("error: missing required argument 'id'", { code: 'commander.missingArgument' })
    command.processedArgs = registeredArguments.map(({ variadic }, index) =>
      variadic ? words.slice(index) : words[index],
    )
  })
}
