// The pages are written for GitHub's Markdown. These rules give them the same meaning in VitePress.
import type { MarkdownRenderer } from 'vitepress'

const warning = /^\*\*Warning/

export function renderAsOnGitHub(markdown: MarkdownRenderer): void {
  const { rules } = markdown.renderer
  const { escapeHtml } = markdown.utils

  // Vue would evaluate `{{ … }}`, which alert rules contain.
  for (const name of ['text', 'code_inline']) {
    const render = rules[name]
    if (render === undefined) throw new Error(`markdown-it has no rule ${name}.`)
    rules[name] = (...args) => {
      const html = render(...args)
      return html.includes('{{') ? `<span v-pre>${html}</span>` : html
    }
  }

  const { fence } = rules
  if (fence === undefined) throw new Error('markdown-it has no rule fence.')
  rules.fence = (tokens, index, ...rest) => {
    const { info = '', content = '' } = tokens[index] ?? {}
    const [language, fileName] = info.trim().split(/ +/)
    if (language === 'mermaid') return `<MermaidDiagram source="${encodeURIComponent(content)}" />`
    const caption = fileName === undefined ? '' : `<p class="file-name">${escapeHtml(fileName)}</p>`
    return caption + fence(tokens, index, ...rest)
  }

  markdown.core.ruler.push('warnings', ({ tokens }) => {
    for (const [index, token] of tokens.entries())
      if (token.type === 'paragraph_open' && warning.test(tokens[index + 1]?.content ?? ''))
        token.attrJoin('class', 'warning-paragraph')
  })
}
