// Finds the one-line bugs that can be planted in a source file, and draws a seeded sample of them.
import { hash } from 'node:crypto'
import { parseSync } from '@swc/core'

export interface Mutant {
  /** Changes whenever the file does. */
  readonly id: string
  readonly file: string
  readonly line: number
  /** The offset of `original` in the file, in characters. */
  readonly start: number
  readonly original: string
  /** A condition becomes a constant, and a statement becomes `void 0`. */
  readonly replacement: 'true' | 'false' | 'void 0'
}

/** Logging is not behaviour, and an assertion does nothing in correct code. */
const ignoredCall = /^(?:(?:[\w#.]+\.)?#?log\.\w+|invariant|super)\(/

export function findMutants(file: string, source: string): Mutant[] {
  // Spans count bytes, and that of the module begins at its first token.
  const tree = parseSync(`;${source}`, { syntax: 'typescript' })
  const bytes = Buffer.from(source)
  const offsetOf = (position: number) => position - tree.span.start - 1
  const textOf = ({ span }) => bytes.toString('utf8', offsetOf(span.start), offsetOf(span.end))
  const isIgnored = (node): boolean =>
    node.type === 'BlockStatement'
      ? node.stmts.every(isIgnored)
      : node.type === 'ExpressionStatement' && ignoredCall.test(textOf(node))
  const version = hash('sha1', file + source).slice(0, 12)
  const mutants: Mutant[] = []

  function add(node, replacement: Mutant['replacement']): void {
    const before = bytes.toString('utf8', 0, offsetOf(node.span.start))
    const original = textOf(node)
    const id = `${version}:${before.length}:${original.length}:${replacement}`
    mutants.push({ id, file, line: before.split('\n').length, start: before.length, original, replacement })
  }

  function visit(node): void {
    if (typeof node !== 'object' || node === null || isIgnored(node)) return
    const { type, operator } = node
    if (type === 'IfStatement' && !node.alternate && isIgnored(node.consequent)) return
    if (type === 'IfStatement' || type === 'ConditionalExpression') {
      add(node.test, 'true')
      add(node.test, 'false')
    }
    if (operator === '&&' || operator === '||')
      for (const operand of [node.left, node.right])
        if (operand.operator !== operator) add(operand, operator === '&&' ? 'true' : 'false')
    if (type === 'ExpressionStatement' && !textOf(node).includes('\n')) add(node.expression, 'void 0')
    for (const child of Object.values(node)) visit(child)
  }

  visit(tree)
  return mutants
}

/** Each mutant has a rank of its own, so a larger sample contains a smaller one, and an edit changes little of either. */
export function drawSample(mutants: readonly Mutant[], seed: number, count: number): Mutant[] {
  const alike = Map.groupBy(
    mutants,
    ({ file, original, replacement }) => `${file} ${original} ${replacement}`,
  )
  return [...alike]
    .flatMap(([text, group]) =>
      group.map((mutant, n) => ({ mutant, rank: hash('sha1', `${seed} ${text} ${n}`) })),
    )
    .sort((a, b) => (a.rank < b.rank ? -1 : 1))
    .slice(0, count)
    .map(({ mutant }) => mutant)
}

/** Returns the new and changed lines of each file in the output of `git diff --unified=0 --no-prefix`. */
export function changedLines(diff: string): Map<string, Set<number>> {
  const files = new Map<string, Set<number>>()
  let lines = new Set<number>()
  for (const [, file, first, count = '1'] of diff.matchAll(/^\+\+\+ (.+)|^@@ \S+ \+(\d+)(?:,(\d+))?/gm)) {
    if (file === undefined) for (let n = 0; n < Number(count); n += 1) lines.add(Number(first) + n)
    else {
      lines = new Set()
      files.set(file, lines)
    }
  }
  return files
}
