// The search runs in the browser, on an index that the build writes. VitePress sends the functions under `miniSearch` to the
// browser as text, so they cannot use anything outside themselves.
import type { DefaultTheme } from 'vitepress'

/** `topics` holds the index's description of each page by the page's path. */
export const createSearch = (
  topics: ReadonlyMap<string, string>,
): NonNullable<DefaultTheme.Config['search']> => ({
  provider: 'local',
  options: {
    detailedView: true,
    _render(source, environment, markdown) {
      const path = environment.relativePath
      if (/^(files\/|contents\.md|http\/schemas\.md|api\/(\w+\/)?index\.md)/.test(path)) return ''
      // Headings such as "Parameters" and "Returns" would fill the results, so each export is indexed as one section.
      const text = path.startsWith('api/')
        ? source.replace(/^#{2,} |^> .*$/gm, '')
        : source.replace(/^# .+/, title => `${title}\n\n${topics.get(path) ?? ''}`)
      // Without its language, a code block is not highlighted, which the index does not need.
      return markdown.render(text.replace(/^( *```)\S+.*$/gm, '$1'), environment)
    },
    miniSearch: {
      options: {
        // An error code is one word, and the product's name does not match "node".
        tokenize: text => text.replaceAll('glyn-node', 'glyn').split(/[^\p{L}\p{N}_]+/u),
        // Readers type questions, so filler words are dropped, and plurals and verb endings are removed.
        processTerm(term) {
          const word = term.toLowerCase()
          if (
            /^(an?|and|are|can|do|does|for|how|i|in|is|it|my|of|on|or|the|to|what|when|which|with)$/.test(
              word,
            )
          )
            return null
          return word.replace(/(?<=...)ies$/, 'y').replace(/(?<=....)(ing|ed|es|e)$|(?<=..[^s])s$/, '')
        },
      },
      searchOptions: {
        fuzzy: term => (term.length > 5 ? 0.2 : false),
        prefix: term => term.length > 2,
        boost: { title: 4, text: 2, titles: 1 },
        // A guide answers most questions better than a generated reference or the changelog, and its top best of all.
        boostDocument(id, _term, stored) {
          if (/\/api\/.*\/functions\//.test(id)) return 0.9
          if (/\/(api\/|http\/|changelog|reference\/cli-reference)/.test(id)) return 0.4
          return Array.isArray(stored?.['titles']) && stored['titles'].length === 0 ? 1.8 : 1
        },
      },
    },
  },
})
