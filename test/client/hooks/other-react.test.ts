// Next.js renders on the server with another copy of React than the hooks import. test/package/next.ts tests a real build.
import { createRequire } from 'node:module'
import t from 'tap'
import { createClient } from '../../../src/client/fetch/index.ts'
import { useAnswer, useCommand } from '../../../src/client/react/index.ts'

/** Loads React and its renderer a second time, and leaves the module cache as it was. */
function loadOtherReact() {
  const require = createRequire(import.meta.url)
  const cached = () => Object.entries(require.cache).filter(([path]) => /[/\\]react(-dom)?[/\\]/.test(path))
  const before = cached()
  for (const [path] of before) delete require.cache[path]
  const other = { ...require('react'), ...require('react-dom/server') }
  for (const [path] of cached()) delete require.cache[path]
  Object.assign(require.cache, Object.fromEntries(before))
  return other
}

t.test('the hooks render their loading state on a server that has its own React', async t => {
  const { createElement, renderToString, useState } = loadOtherReact()
  t.not(useState, (await import('react')).useState)
  const complaints = t.capture(console, 'error')
  const client = createClient({ url: 'http://127.0.0.1:1', jwt: () => t.fail('a request was made') })
  function Total() {
    const [label] = useState('total')
    const { answer = 'loading' } = useAnswer(client, 'totals', 'of', { id: 'a' })
    const { isPending, send } = useCommand(client, 'counter', 'a')
    return `${label} ${answer} ${isPending} ${typeof send}`
  }
  t.equal(renderToString(createElement(Total)), 'total loading false function')
  t.strictSame(complaints(), [])
})
