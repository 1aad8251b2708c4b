// Turns the failures of both HTTP pools into our own errors, by their codes, so that all commands report them alike.
import { GlynError, isGlynError, messageOf } from '../core/errors.ts'

export type Phase = 'connect' | 'headers' | 'body'

/** A phase of a request took too long. */
export class PoolTimeout extends Error {
  readonly phase: Phase

  constructor(phase: Phase) {
    super(`the deadline of the phase ${phase} has passed`)
    this.phase = phase
  }
}

const phasesOfUndici: Readonly<Record<string, Phase>> = {
  UND_ERR_CONNECT_TIMEOUT: 'connect',
  UND_ERR_HEADERS_TIMEOUT: 'headers',
  UND_ERR_BODY_TIMEOUT: 'body',
}

const codeOf = (error: unknown): string => String((error as { code?: unknown }).code)

/** Returns the phase whose deadline has passed, or undefined for any other error. */
export const latePhaseOf = (error: unknown): Phase | undefined =>
  error instanceof PoolTimeout ? error.phase : phasesOfUndici[codeOf(error)]

/** The socket's backlog is full, or this process is out of file descriptors, buffers or ports. */
const tooMany = ['EAGAIN', 'EMFILE', 'ENFILE', 'ENOBUFS', 'EADDRNOTAVAIL']
const notThere = ['ECONNREFUSED', 'ENOENT', 'ENOTFOUND', 'EAI_AGAIN', 'EHOSTUNREACH', 'ENETUNREACH']

export function explainFailure(error: unknown, name: string, isSocket: boolean): unknown {
  if (isGlynError(error)) return error
  const code = latePhaseOf(error) === 'connect' ? 'CONNECT_TIMEOUT' : codeOf(error)
  const message = messageOf(error)
  if (notThere.includes(code) || code === 'CONNECT_TIMEOUT') {
    const hint = isSocket
      ? 'start one with `glyn-node start`, or pass its data directory with --data-dir'
      : 'is the node running with --http?'
    return new GlynError('NODE_NOT_RUNNING', `no node answers at ${name} (${code}); ${hint}`, {
      cause: error,
    })
  }
  const tls = explainTls(code, message, name)
  if (tls !== undefined) return new GlynError('INVALID_CONFIGURATION', tls, { cause: error })
  if (code === 'EACCES' || code === 'EPERM') {
    return new GlynError('UNAUTHORIZED', `${name} belongs to another user (${code})`, { cause: error })
  }
  if (tooMany.includes(code)) {
    const text = `cannot connect to ${name}, because too many connections are open or waiting (${code})`
    return new GlynError('OVERLOADED', text, { cause: error })
  }
  const why = describeLoss(error, code)
  if (why === undefined) return error
  return new GlynError('UNAVAILABLE', `the connection to ${name} was lost (${why})`, { cause: error })
}

function describeLoss(error: unknown, code: string): string | undefined {
  if (latePhaseOf(error) !== undefined) return 'the server sent nothing for too long'
  // A server that dies during a response can also cause a parser error.
  if (code.startsWith('HPE_') || (error as Error).name === 'HTTPParserError')
    return 'the response is not valid HTTP/1.1'
  if (code === 'ERR_INVALID_CHAR' || code === 'UND_ERR_INVALID_ARG')
    return 'the access token or another header has an invalid character'
  // For a connection that was closed in good order, node:http reports ECONNRESET without a system call.
  if (code === 'UND_ERR_SOCKET' || (code === 'ECONNRESET' && !('syscall' in Object(error))))
    return 'the server closed it'
  if (['ECONNRESET', 'EPIPE', 'ETIMEDOUT'].includes(code)) return code
  return code.startsWith('UND_ERR_') ? messageOf(error) : undefined
}

/** The error codes for a certificate chain that ends at an untrusted CA. */
const unknownAuthority = [
  'DEPTH_ZERO_SELF_SIGNED_CERT',
  'SELF_SIGNED_CERT_IN_CHAIN',
  'UNABLE_TO_GET_ISSUER_CERT',
  'UNABLE_TO_GET_ISSUER_CERT_LOCALLY',
  'UNABLE_TO_VERIFY_LEAF_SIGNATURE',
  'CERT_UNTRUSTED',
]

/** Returns a diagnosis and advice for a TLS handshake error, or undefined for other errors. */
function explainTls(code: string, message: string, name: string): string | undefined {
  if (unknownAuthority.includes(code))
    return `the certificate of ${name} was issued by a CA that this machine does not trust (${code}); start the program with NODE_EXTRA_CA_CERTS=<file with the CA certificate>`
  if (code === 'ERR_TLS_CERT_ALTNAME_INVALID' || code.startsWith('CERT_'))
    return `the certificate of ${name} is not valid: ${message}`
  if (code === 'ERR_SSL_WRONG_VERSION_NUMBER' || code === 'ERR_SSL_PACKET_LENGTH_TOO_LONG')
    return `${name} does not use TLS; use an http:// address`
  return undefined
}
