// What the hooks need from React itself, in a real Chromium. test/client/hooks tests their stores.
import { once } from 'node:events'
import { createServer } from 'node:http'
import { build } from 'esbuild'
import t from 'tap'
import { silentLog } from '../../src/core/log.ts'
import { createControlServer } from '../../src/server/control-server.ts'
import { add, startUsersNode } from '../client/users-node.ts'
import { eventually } from '../support/eventually.ts'
import { checkout } from '../support/test-files.ts'
import { startBrowser } from './start-browser.ts'

t.setTimeout(300_000)
const { node, signIn } = await startUsersNode(t)
const tcp = { host: '127.0.0.1', port: 0 }
const server = await createControlServer({ node, tcp, users: 'development', log: silentLog })
t.teardown(() => server.close())
await node.execute('counter', 'acme/a', add(7))
const browser = await startBrowser(t)

/** `show(props)` renders the component `App`, and returns the text that the browser would paint next. */
async function openPage(t, components: string) {
  const contents = `
    import { Activity, StrictMode, startTransition, useLayoutEffect } from 'react'
    import { createRoot } from 'react-dom/client'
    import { createClient } from 'glyn-node/client'
    import { useAnswer, useCommand } from 'glyn-node/react'
    window.jwt = '${await signIn({ sub: 'ann', org: 'acme' })}'
    window.glyn = createClient({ url: '${server.url}', jwt: () => jwt })
    ${components}
    const main = document.querySelector('main')
    const root = createRoot(main)
    function Frame({ resolve, ...props }) {
      useLayoutEffect(() => queueMicrotask(() => resolve(main.innerText)))
      return <App {...props} />
    }
    window.show = props => new Promise(resolve =>
      startTransition(() => root.render(<StrictMode><Frame {...props} resolve={resolve} /></StrictMode>)))`
  const stdin = { contents, loader: 'jsx', resolveDir: checkout } as const
  const [{ text }] = (await build({ stdin, bundle: true, jsx: 'automatic', write: false })).outputFiles
  const html = '<!doctype html><main></main><script src="app.js"></script>'
  const site = createServer(({ url }, response) => response.end(url === '/app.js' ? text : html))
  await once(site.listen(tcp), 'listening')
  const page = await browser.newPage()
  t.teardown(() => page.close().then(() => void site.close()))
  page.setDefaultTimeout(90_000)
  const warnings: string[] = []
  page.on('console', message => warnings.push(message.text()))
  await page.goto(`http://127.0.0.1:${site.address().port}`)
  return { page, warnings, show: (props = {}) => page.evaluate(`show(${JSON.stringify(props)})`) }
}

t.test('a hidden component paints nothing of the previous user when it is shown again', async t => {
  const { page, show } = await openPage(
    t,
    `function Counter() {
      const { answer } = useAnswer(glyn, 'totals', 'of', { org: 'acme', id: 'a' }, { keepPrevious: true })
      const { send, rejection } = useCommand(glyn, 'counter', 'acme/a')
      return <button onClick={() => send({ type: 'Add', data: { by: 2000 } })}>{answer ?? 'none'} {rejection?.code ?? 'none'}</button>
    }
    // React does not render an unchanged element again.
    const counter = <Counter />
    const App = ({ mode }) => <Activity mode={mode}>{counter}</Activity>`,
  )
  await show({ mode: 'visible' })
  await page.getByText('7 none').click()
  await page.getByText('7 too_much').waitFor()
  await show({ mode: 'hidden' })
  t.equal(await show({ mode: 'visible' }), '7 too_much', 'the same user keeps the state')
  // React ends the subscriptions before the next render at the latest.
  for (const mode of ['hidden', 'hidden']) await show({ mode })
  await page.evaluate('jwt = undefined; glyn.resetUser()')
  t.equal(await show({ mode: 'visible' }), 'none none')
})

t.test('a search keeps its previous answer, and only unstable parameters cause a warning', async t => {
  const { page, show, warnings } = await openPage(
    t,
    `const Unstable = () => useAnswer(glyn, 'totals', 'of', { org: 'acme', since: Math.random() }).answer
    function App({ id, isUnstable }) {
      const { answer, isPrevious } = useAnswer(glyn, 'totals', 'of', { org: 'acme', id }, { keepPrevious: true })
      return <>{answer} {isPrevious ? 'previous' : 'current'}{isUnstable && <Unstable />}</>
    }`,
  )
  await show({ id: 'a' })
  await page.getByText('7 current').waitFor()
  t.equal(await show({ id: 'ab' }), '7 previous')
  for (const id of ['abc', 'abcd', 'abcde']) {
    await page.getByText('0 current').waitFor()
    await show({ id })
  }
  await show({ id: 'a', isUnstable: true })
  const isWarning = (text: string) => text.includes('every render')
  await eventually(() => warnings.some(isWarning), 'the console has a warning')
  t.match(warnings.find(isWarning), ': since.')
})
