// Ratios between figures, with their goals. Ratios vary less between machines and runs than the figures do.
import { type Figure, findFigure, inFlightColumn, plain, type Row, row, type TableName } from './figures.ts'
import { labels } from './labels.ts'

type Operand = readonly [table: TableName, label: string]

interface Ratio {
  readonly name: string
  readonly inFlight: number
  readonly dividend: Operand
  readonly divisor: Operand
  readonly goal: NonNullable<Figure['goal']>
}

const commandsOverHttp = {
  name: 'commands over HTTP, example config ÷ bare `node:http`',
  dividend: ['http', labels.exampleCommands],
  divisor: ['http', labels.bareHttp],
} as const

const ratios: readonly Ratio[] = [
  { ...commandsOverHttp, inFlight: 256, goal: { min: 0.4 } },
  { ...commandsOverHttp, inFlight: 32, goal: { min: 0.3 } },
  {
    name: "CPU time of a command with the example's queries ÷ without queries",
    inFlight: 1,
    dividend: ['http-cpu', labels.exampleCommands],
    divisor: ['http-cpu', labels.commandsOnly],
    goal: { max: 1.5 },
  },
  {
    name: 'query reads over HTTP ÷ bare `node:http`',
    inFlight: 32,
    dividend: ['http', labels.queryReads],
    divisor: ['http', labels.bareHttp],
    goal: { min: 0.55 },
  },
  {
    name: 'one node in-process ÷ SQLite alone',
    inFlight: 256,
    dividend: ['variants', labels.inProcess],
    divisor: ['variants', labels.rawLimit],
    goal: { min: 0.7 },
  },
  {
    name: 'three nodes through `connect` ÷ NATS JetStream on three',
    inFlight: 32,
    dividend: ['throughput', labels.threeNodesClient],
    divisor: ['throughput', labels.natsCluster],
    goal: { min: 0.7 },
  },
  {
    name: 'one node through `connect` ÷ NATS JetStream on one',
    inFlight: 256,
    dividend: ['throughput', labels.oneNodeClient],
    divisor: ['throughput', labels.nats],
    goal: { min: 1 },
  },
]

/** Takes the rows of one round, and returns the ratios whose operands are both among them. */
export function ratiosOf(rows: readonly Row[]): Row[] {
  return ratios.flatMap(({ name, inFlight, dividend, divisor, goal }) => {
    const column = inFlightColumn(inFlight)
    const [above, below] = [findFigure(rows, ...dividend, column), findFigure(rows, ...divisor, column)]
    if (above === undefined || below === undefined) return []
    return [row('ratios', `${name}, ${column}`, { value: { ...plain(above.value / below.value), goal } })]
  })
}
