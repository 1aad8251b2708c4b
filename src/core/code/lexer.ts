// Splits JavaScript, TypeScript and JSX into tokens, and keeps none of them, because a generated module has millions.
//
// Two characters are ambiguous without a parser. A `/` begins a regular expression unless it follows a value. A `<` that follows no
// value begins JSX if a whole element can be read from there, and a type otherwise.

/** Receives a token as it is written, and its offset in the source. */
export type TokenVisitor = (token: string, start: number) => void

const trivia = /\s+|(?:\/\/|^#!)[^\n\r\u2028\u2029]*|\/\*.*?(?:\*\/|$)/sy
const number = /0[box]\w+|(?:\d[\d_]*\.?|\.\d)[\d_]*(?:e[+-]?[\d_]+)?n?/iy
const word = /#?(?:[$\p{ID_Continue}]+|\u200c|\u200d|\\u(?:\{\w+\})?)+/uy
const punctuator = /\.\.\.|=>|\+\+|--|\?\.(?!\d)|(?:[=!]=|\*\*|<<|>>>?|&&|\|\||\?\?|[-+*/%&|^<>=!])=?|./suy
const regularExpression = /\/(?:\\.|\[(?:\\.|[^\]\\\n\r])*\]|[^/[\\\n\r])+\/[dgimsuvy]*(?![\w$])/y
/** Without the bound, a string of many megabytes would overflow the pattern's stack. */
const texts = {
  "'": /(?:[^'\\\n\r]+|\\\r\n|\\.){1,1000}/sy,
  '"': /(?:[^"\\\n\r]+|\\\r\n|\\.){1,1000}/sy,
  '`': /(?:[^`\\$]+|\\.|\$(?!\{)){1,1000}/sy,
}
const textEnd = /['"`]|\$\{/y

const tagName = /[$\p{ID_Continue}.:-]*/uy
const typeArguments = /<(?:[^<>]|=>|<[^<>]*>)*>/y
const attributeName = /[$\p{ID_Continue}:=-]+/uy
const attributeValue = /'[^']*'|"[^"]*"/y
const childText = /[^<{}=]+|=(?!>)/y
const closingTag = /<\/\s*([^\s>]*)\s*>/y
/** A long list of type assertions looks like nested elements, and must not overflow the stack. */
const elementDepthMax = 200

const wordsOf = (text: string): ReadonlySet<string> => new Set(text.split(' '))
const prefixWords = wordsOf(
  'await case default delete do else in instanceof new return throw typeof void yield',
)
/** These are ordinary names unless they follow a value. */
const infixWords = wordsOf('of as satisfies')
const postfixOperators = wordsOf('! ++ --')
const beforeCondition = wordsOf('if for while with')
/** Other braces are blocks, or objects that no program divides. */
const beforeDivisibleBraces = wordsOf('as satisfies & | (')

const ignore: TokenVisitor = () => {}

/**
 * Visits all tokens but white space, comments, and the names and text of JSX. Code with syntax errors still has tokens. The name of
 * the file, if it is known, may rule out JSX.
 */
export function forEachToken(source: string, visit: TokenVisitor, file = ''): void {
  new Lexer(source, !/\.[cm]?ts$/.test(file)).readCode(0, visit, 0)
}

/** Each method that takes an offset returns the offset after what it has read, or undefined if that is not there. */
class Lexer {
  readonly #source: string
  readonly #mayHaveJsx: boolean
  /** Without this, each level of nesting would double the attempts to read an element. */
  readonly #elementEnds = new Map<number, number | undefined>()

  constructor(source: string, mayHaveJsx: boolean) {
    this.#source = source
    this.#mayHaveJsx = mayHaveJsx
  }

  /** Reads the whole source, or within `depth` elements, one pair of braces. */
  readCode(from: number, visit: TokenVisitor, depth: number): number | undefined {
    const source = this.#source
    /** What the end of each open parenthesis or brace completes. */
    const open: ('value' | 'statement' | 'substitution')[] = []
    let [at, previous] = [from, '']
    let isAfterValue = false
    /** After `as` or `satisfies`, a `>` may end a value, as in `cents as Brand<'cents'> / 100`. */
    let isInAssertion = false
    for (let start = this.#skip(trivia, at); start < source.length; start = this.#skip(trivia, at)) {
      const first = source.charAt(start)
      const closed = first === ')' || first === '}' ? open.pop() : undefined
      const elementEnd: number | undefined =
        first === '<' && !isAfterValue ? this.#tryElement(start, visit, depth) : undefined
      const isDivision: boolean = first === '/' && (isAfterValue || (isInAssertion && /^>+$/.test(previous)))
      const literalEnd: number | undefined =
        elementEnd ?? this.#readLiteral(start, closed === 'substitution' ? '`' : isDivision ? '' : first)
      const wordEnd: number | undefined = literalEnd === undefined ? this.#match(word, start) : undefined
      const end = literalEnd ?? wordEnd ?? this.#match(punctuator, start) ?? source.length
      const token: string = elementEnd === undefined ? source.slice(start, end) : ''
      if (token !== '') visit(token, start)
      const isMember: boolean = wordEnd !== undefined && (previous === '.' || previous === '?.')

      if (literalEnd !== undefined) {
        isAfterValue = !token.endsWith('${')
        if (!isAfterValue) open.push('substitution')
      } else if (wordEnd !== undefined)
        isAfterValue = isMember || !(prefixWords.has(token) || (isAfterValue && infixWords.has(token)))
      else if (postfixOperators.has(token)) isAfterValue &&= !source.slice(at, start).includes('\n')
      else isAfterValue = closed === 'value' || token === ']'
      if (token === 'as' || token === 'satisfies') isInAssertion = !isAfterValue
      else if (token === ')' || token === ';' || token === '/') isInAssertion = false
      if (token === '(') open.push(beforeCondition.has(previous) ? 'statement' : 'value')
      if (token === '{') open.push(beforeDivisibleBraces.has(previous) ? 'value' : 'statement')
      if (depth > 0 && open.length === 0) return end
      if (token !== 'await' || previous !== 'for') previous = isMember ? '' : token
      at = end
    }
    return undefined
  }

  #readLiteral(start: number, opener: string): number | undefined {
    if (opener === '/') return this.#match(regularExpression, start)
    if (opener === '.' || (opener >= '0' && opener <= '9')) return this.#match(number, start)
    if (opener !== "'" && opener !== '"' && opener !== '`') return undefined
    const end = this.#skip(texts[opener], start + 1)
    return this.#match(textEnd, end) ?? end
  }

  /** Visits nothing unless the element is complete. */
  #tryElement(start: number, visit: TokenVisitor, depth: number): number | undefined {
    if (!this.#mayHaveJsx) return undefined
    const ends = this.#elementEnds
    if (!ends.has(start))
      ends.set(start, depth < elementDepthMax ? this.#readElement(start, ignore, depth + 1) : undefined)
    if (visit !== ignore && ends.get(start) !== undefined) this.#readElement(start, visit, depth + 1)
    return ends.get(start)
  }

  #readElement(start: number, visit: TokenVisitor, depth: number): number | undefined {
    const source = this.#source
    const nameEnd = this.#match(tagName, start + 1) ?? start
    const readNested = (from: number): number | undefined => {
      if (source[from] === '{') return this.readCode(from, visit, depth)
      return source[from] === '<' ? this.#tryElement(from, visit, depth) : undefined
    }
    let at: number | undefined = this.#skip(trivia, this.#match(typeArguments, nameEnd) ?? nameEnd)
    while (source[at] !== '>') {
      if (source.startsWith('/>', at)) return at + 2
      const valueEnd = this.#match(attributeValue, at)
      if (valueEnd !== undefined) visit(source.slice(at, valueEnd), at)
      at = valueEnd ?? this.#match(attributeName, at) ?? readNested(at)
      if (at === undefined) return undefined
      at = this.#skip(trivia, at)
    }
    while (at !== undefined && !source.startsWith('</', at)) at = this.#match(childText, at) ?? readNested(at)
    if (at === undefined) return undefined
    closingTag.lastIndex = at
    return closingTag.exec(source)?.[1] === source.slice(start + 1, nameEnd)
      ? closingTag.lastIndex
      : undefined
  }

  #skip(pattern: RegExp, start: number): number {
    let at = start
    while (this.#match(pattern, at) !== undefined) at = pattern.lastIndex
    return at
  }

  #match(pattern: RegExp, start: number): number | undefined {
    pattern.lastIndex = start
    return pattern.test(this.#source) ? pattern.lastIndex : undefined
  }
}
