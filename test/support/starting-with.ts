// The way for a test to say that it compares only the start of a list. See exact-lists.ts.

/** The runner bundles a second copy of this file with tap, so the mark is a registered symbol. */
const mark = Symbol.for('glyn-node.test.prefix')

/** In an expectation, matches a list that starts with these elements, whatever follows them. */
export function startingWith<Element>(...elements: [Element, ...Element[]]): Element[] {
  if (elements.length === 0)
    throw new TypeError('Every list starts with no elements. Expect `Array` instead.')
  return Object.defineProperty(elements, mark, { value: true })
}

export const isPrefix = (list: object): boolean => mark in list
