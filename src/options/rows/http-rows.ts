// The options of the HTTP API, the public listener and the control socket.
import { addressRanges, findAddressRange, parseAddressRange } from '../../api/access/address-range.ts'
import { pageOriginOf } from '../../core/access/page-origin.ts'
import { GlynError } from '../../core/errors.ts'
import type { OptionRows } from '../option-row.ts'
import { connectionValues } from '../text-values.ts'

const keepAliveMsMax = 86_400_000
/** The memory limit of a thread. */
const answerMbHighest = 512

export const httpRows = {
  users: {
    setting: {
      group: 'HTTP API',
      flag: [
        '--users',
        'accept the JWTs of signed-in users by the rules in config/users.ts, and refuse anonymous HTTP calls (default: false)',
      ],
      value: ({ toggle }) => toggle,
    },
  },
  http: {
    inputs: [
      {
        group: 'Everyday',
        flag: ['--http <host:port>', 'serve the HTTP API and the dashboard on this address'],
        value: ({ hostAndPort }) => ({
          schema: hostAndPort.optional(),
          allowed: 'host:port, such as 127.0.0.1:8080',
        }),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-token-file <file>',
          'the file with the access token of the HTTP API; or set GLYN_HTTP_TOKEN. Without either, `start` generates one in `<data-dir>/http-token`',
        ],
        value: () => connectionValues['http-token-file'],
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-cert <file>',
          'the PEM certificate that enables TLS for --http, and for a wss:// address in --listen; reloaded when it changes',
        ],
        value: ({ file }) => file('a PEM certificate file'),
      },
      {
        group: 'HTTP API',
        flag: ['--http-key <file>', 'the private key of --http-cert'],
        value: ({ file }) => file('a PEM file with the private key of http-cert'),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-client-ca <file>',
          'the CA for client certificates; a client gets the permissions of the access token that has its common name',
        ],
        value: ({ file }) => file('a PEM certificate file'),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-origin <url>',
          'an origin at which browsers reach this node through a proxy, such as https://glyn.example.org; repeatable',
        ],
        value: ({ z, httpUrl }) => ({
          schema: z.array(httpUrl.transform(url => new URL(url).origin)).default([]),
          allowed: 'the address that browsers show, such as https://glyn.example.org',
          isList: true,
        }),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-ticket-origin <url>',
          'an origin whose pages may use restricted tickets (CORS), such as https://shop.example.org; repeatable',
        ],
        value: ({ z }) => ({
          schema: z.array(z.string().refine(address => pageOriginOf(address) !== undefined)).default([]),
          allowed: 'the exact origin of a page, such as https://shop.example.org',
          isList: true,
        }),
      },
      {
        group: 'HTTP API',
        flag: [
          '--http-keep-alive <duration>',
          'how long an idle HTTP connection stays open; must exceed the idle timeout of your load balancer (default: 72s)',
        ],
        value: ({ duration }) => ({
          schema: duration.refine(ms => ms > 0 && ms <= keepAliveMsMax).optional(),
          allowed:
            'a time of at most a day, such as 72s, 10m: longer than the idle timeout of your load balancer',
        }),
      },
    ],
  },
  web: {
    check(web) {
      if (!Number.isInteger(web?.port))
        throw new GlynError(
          'INVALID_ARGUMENT',
          'web has no port; allowed: an object such as { port: 3000 }, or left out',
        )
      if (!Array.isArray(web?.trustedProxies ?? []))
        throw new GlynError(
          'INVALID_ARGUMENT',
          "web.trustedProxies is not a list; allowed: a list such as ['10.0.0.0/8'], or left out",
        )
      for (const range of web?.trustedProxies ?? []) parseAddressRange(range)
    },
    inputs: [
      {
        group: 'Public listener',
        flag: [
          '--web <host:port>',
          'serve config/routes, static files and the API of signed-in users on this address, and no administration',
        ],
        value: ({ hostAndPort }) => ({
          schema: hostAndPort.optional(),
          allowed: 'host:port, such as 0.0.0.0:3000',
        }),
      },
      {
        group: 'Public listener',
        flag: ['--web-static <folder>', 'the folder with the built page, such as dist'],
        value: ({ file }) => file('a folder'),
      },
      {
        group: 'Public listener',
        flag: [
          '--web-cert <file>',
          'the PEM certificate that enables TLS and HTTP/2 for --web; reloaded when it changes',
        ],
        value: ({ file }) => file('a PEM certificate file'),
      },
      {
        group: 'Public listener',
        flag: ['--web-key <file>', 'the private key of --web-cert'],
        value: ({ file }) => file('a PEM file with the private key of web-cert'),
      },
      {
        group: 'Public listener',
        flag: [
          '--web-trusted-proxy <address>',
          'the address or range of a proxy whose X-Forwarded-For and X-Forwarded-Proto headers --web believes; repeatable',
        ],
        value: ({ z }) => ({
          schema: z.array(z.string().refine(text => findAddressRange(text) !== undefined)).default([]),
          allowed: addressRanges,
          isList: true,
        }),
      },
    ],
  },
  answerMbMax: {
    setting: {
      group: 'HTTP API',
      flag: [
        '--answer-mb-max <megabytes>',
        'the maximum size of the answer to a query, in MiB (default: 512)',
      ],
      value: ({ wholeNumber }) => ({
        schema: wholeNumber(1, answerMbHighest).optional(),
        allowed: `a whole number from 1 to ${answerMbHighest}`,
      }),
    },
  },
  // `start` always serves the API on the control socket, so the access log does not depend on `--http`.
  control: {
    inputs: [
      {
        group: 'Logging',
        flag: ['--access-log', 'log every HTTP request except health checks (default: false)'],
        value: ({ toggle }) => toggle,
      },
    ],
  },
} as const satisfies OptionRows
