// Follows the events of a cluster in a browser: see "Events in a browser" in docs/connect/http.md.
// `getTicket` asks your own server, which has the token, for `POST /v1/tickets`.
export async function follow(from, onEvent, history = '') {
  for (let waitMs = 1000; ; waitMs = Math.min(2 * waitMs, 60_000)) {
    const ticket = await getTicket().catch(() => '')
    const url = `/v1/events?${new URLSearchParams({ browser: true, ticket, from, history })}`
    const events = new EventSource(url)
    events.onmessage = ({ data, lastEventId }) => {
      from = lastEventId
      waitMs = 1000
      onEvent(JSON.parse(data))
    }
    let error
    // The browser reconnects with the same URL, so the stream is opened again whenever its history changes.
    const hasNewHistory = ({ data, lastEventId }) => {
      const before = history
      history = JSON.parse(data).history ?? history
      from = lastEventId || from
      return history !== before
    }
    events.addEventListener('failure', ({ data }) => ({ error } = JSON.parse(data)))
    // The browser reopens a lost stream. It gives up when the ticket has expired, when the proxy finds no node, and after other errors.
    const isOutdated = await new Promise(resolve => {
      events.addEventListener('ready', ready => {
        if (!hasNewHistory(ready)) return
        events.close()
        resolve(true)
      })
      events.onerror = () => events.readyState === EventSource.CLOSED && resolve(false)
    })
    if (isOutdated) continue
    const { status } = await fetch(url, { method: 'HEAD' }).catch(() => ({ status: 0 }))
    if (status === 410)
      throw new Error('the cluster was restored, and has lost events that this page has read')
    if (status === 400 || error?.retryable === false)
      throw new Error(error?.message ?? 'the address of the stream is wrong')
    await new Promise(resolve => setTimeout(resolve, waitMs))
  }
}
