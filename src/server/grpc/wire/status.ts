// SPDX-License-Identifier: Apache-2.0
// Carries PlatformErrors between nodes as a gRPC status, with the error code in metadata so that the peer can reconstruct them.
import { status as GRPC, Metadata, type StatusObject } from '@grpc/grpc-js'
import { isPlatformError, PlatformError } from '#base/error'
import { ERROR_CODES, type ErrorCode } from '#base/error-code'
import type { NodeId } from '#base/port/peer-transport'

const STATUS: Readonly<Record<keyof typeof ERROR_CODES, GRPC>> = Object.freeze({
  internal: GRPC.INTERNAL,
  configInvalid: GRPC.FAILED_PRECONDITION,
  addressInUse: GRPC.UNAVAILABLE,
  addressUnavailable: GRPC.UNAVAILABLE,
  stopping: GRPC.UNAVAILABLE,
  notReady: GRPC.UNAVAILABLE,
  platformUnsupported: GRPC.UNIMPLEMENTED,
  diskFull: GRPC.RESOURCE_EXHAUSTED,
  diskFailed: GRPC.INTERNAL,
  dataDamaged: GRPC.DATA_LOSS,
  dataLocked: GRPC.FAILED_PRECONDITION,
  dataVersion: GRPC.UNIMPLEMENTED,
  notLeader: GRPC.FAILED_PRECONDITION,
  proposalDropped: GRPC.RESOURCE_EXHAUSTED,
  outcomeUnknown: GRPC.UNKNOWN,
  unreachable: GRPC.UNAVAILABLE,
  refusedByPeer: GRPC.PERMISSION_DENIED,
  conflict: GRPC.ABORTED,
  notFound: GRPC.NOT_FOUND,
  fenced: GRPC.ABORTED,
  invalid: GRPC.INVALID_ARGUMENT,
  tooLarge: GRPC.INVALID_ARGUMENT,
  quotaExceeded: GRPC.RESOURCE_EXHAUSTED,
  sessionExpired: GRPC.NOT_FOUND,
  notAuthenticated: GRPC.UNAUTHENTICATED,
  notPermitted: GRPC.PERMISSION_DENIED,
  methodNotAllowed: GRPC.UNIMPLEMENTED,
  offsetOutOfRange: GRPC.OUT_OF_RANGE,
  preconditionFailed: GRPC.FAILED_PRECONDITION,
})

const STATUS_OF: ReadonlyMap<ErrorCode, GRPC> = new Map(
  (Object.keys(STATUS) as (keyof typeof ERROR_CODES)[]).map((name) => [ERROR_CODES[name], STATUS[name]]),
)
const CODE_OF_NUMBER: ReadonlyMap<string, ErrorCode> = new Map(Object.values(ERROR_CODES).map((code) => [String(code.number), code]))

const CODE_KEY = 'robustmq-code'
/** Details of a handshake refusal. */
const NODE_KEY = 'robustmq-node'
const REASON_KEY = 'robustmq-reason'
/** Error messages are truncated to fit in a header. */
const DETAILS_CHARACTERS_MAX = 1024

/** Any error other than a PlatformError is a bug, and its message is not sent to the peer. */
export const toPeerError = (cause: unknown): PlatformError =>
  isPlatformError(cause) ? cause : new PlatformError(ERROR_CODES.internal, 'internal error on the other node; see its log')

/** The failure of a server call, in the form that grpc-js expects as an 'error' event. */
export class CallFailure extends Error {
  override readonly name = 'CallFailure'
  readonly code: GRPC
  readonly details: string
  readonly metadata = new Metadata()

  constructor(cause: unknown) {
    const failure = toPeerError(cause)
    super(failure.message, { cause })
    this.code = STATUS_OF.get(failure.code) ?? GRPC.INTERNAL
    // Truncation may leave a lone surrogate, which cannot be encoded.
    this.details = failure.message.slice(0, DETAILS_CHARACTERS_MAX).replace(/\p{Surrogate}/gu, '?')
    this.metadata.set(CODE_KEY, String(failure.code.number))
    if (failure.code !== ERROR_CODES.refusedByPeer) return
    const { reason, node } = failure.detail
    this.metadata.set(REASON_KEY, String(reason))
    this.metadata.set(NODE_KEY, String(node))
  }
}

export const OUTCOME_BYTES_MIN = 2

/** Encodes a stream's final status: a u16 error code (0 for success) and a UTF-8 message. */
export function encodeOutcome(error: PlatformError | undefined): Buffer {
  const outcome = Buffer.concat([Buffer.alloc(OUTCOME_BYTES_MIN), Buffer.from(error?.message.slice(0, DETAILS_CHARACTERS_MAX) ?? '')])
  outcome.writeUInt16BE(error?.code.number ?? 0)
  return outcome
}

/** Requires at least OUTCOME_BYTES_MIN bytes. An unknown code becomes `internal`. */
export function decodeOutcome(outcome: Buffer): PlatformError | undefined {
  const number = outcome.readUInt16BE()
  if (number === 0) return undefined
  return new PlatformError(CODE_OF_NUMBER.get(String(number)) ?? ERROR_CODES.internal, outcome.toString('utf8', OUTCOME_BYTES_MIN))
}

/** The error sent by the service; undefined if the status comes from gRPC or the network. */
export function failureOf({ metadata, details }: StatusObject): PlatformError | undefined {
  const code = CODE_OF_NUMBER.get(String(metadata.get(CODE_KEY)[0] ?? ''))
  if (code === undefined) return undefined
  const [reason] = metadata.get(REASON_KEY)
  return new PlatformError(
    code,
    details,
    reason === undefined ? {} : { detail: { reason: String(reason), node: Number(metadata.get(NODE_KEY)[0]) } },
  )
}

/** Like `failureOf`, but also maps an unimplemented method to `notReady`. */
export function refusalOf(to: NodeId, call: string, status: StatusObject): PlatformError | undefined {
  if (status.code !== GRPC.UNIMPLEMENTED) return failureOf(status)
  return failureOf(status) ?? new PlatformError(ERROR_CODES.notReady, `node ${to} does not serve ${call}`, { detail: { node: to, call } })
}

export const brokenStream = (node: NodeId, call: string, reason: string): PlatformError =>
  new PlatformError(ERROR_CODES.unreachable, `the stream ${call} of node ${node} broke: ${reason}`, { detail: { node, call } })

/** The connection has no valid session, so the call had no effect. */
export const isUnauthenticated = ({ code }: StatusObject): boolean => code === GRPC.UNAUTHENTICATED

export const unauthenticated = (): { readonly code: GRPC; readonly details: string } => ({
  code: GRPC.UNAUTHENTICATED,
  details: 'this connection is not authenticated',
})
