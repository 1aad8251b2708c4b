// The baseline of the `http` part: a server that parses a JSON body and stores nothing. GET returns its CPU seconds.
import { createServer } from 'node:http'

createServer({ keepAliveTimeout: 72_000 }, (request, response) => {
  if (request.method === 'GET') {
    const { user, system } = process.cpuUsage()
    response.end(`${(user + system) / 1e6}`)
    return
  }
  let body = ''
  request.on('data', chunk => (body += chunk))
  request.on('end', () => response.end(JSON.stringify({ got: JSON.parse(body) })))
}).listen(Number(process.argv[2]), '127.0.0.1')
