// SPDX-License-Identifier: Apache-2.0
// The catalogue of error codes. Append only: a retired number is never reused.

/** Whether and where a failed call may be retried. */
export type Retry = 'never' | 'same' | 'leader' | 'later'

export interface ErrorCode {
  readonly name: string
  readonly number: number
  /** Status of the admin HTTP API. */
  readonly http: number
  readonly retry: Retry
  /** One sentence for the reference page. */
  readonly text: string
}

const code = (name: string, number: number, http: number, retry: Retry, text: string): ErrorCode =>
  Object.freeze({ name, number, http, retry, text })

export const ERROR_CODES = Object.freeze({
  internal: code('internal', 1, 500, 'never', 'Internal server error.'),
  configInvalid: code('config-invalid', 10, 400, 'never', 'The configuration has a key or value that is not accepted.'),
  addressInUse: code('address-in-use', 11, 500, 'later', 'A listener cannot bind its address.'),
  stopping: code('stopping', 12, 503, 'later', 'The node is stopping.'),
  notReady: code('not-ready', 13, 503, 'later', 'The node is starting and cannot serve yet.'),
  platformUnsupported: code('platform-unsupported', 14, 500, 'never', 'This system lacks something that the server needs.'),
  addressUnavailable: code('address-unavailable', 15, 500, 'later', "A listener's address is not assigned to this machine."),
  diskFull: code('disk-full', 20, 507, 'later', 'The disk has no space for the write.'),
  diskFailed: code('disk-failed', 21, 500, 'never', 'The disk refused a read, a write or an fsync.'),
  dataDamaged: code('data-damaged', 22, 500, 'never', 'Stored data is corrupt.'),
  dataLocked: code('data-locked', 23, 500, 'later', 'Another process holds the data directory.'),
  dataVersion: code('data-version', 24, 500, 'never', 'The data was written by an incompatible version.'),
  notLeader: code('not-leader', 30, 503, 'leader', 'This replica does not lead the group.'),
  proposalDropped: code('proposal-dropped', 31, 503, 'later', 'The group has too much uncommitted work.'),
  outcomeUnknown: code('outcome-unknown', 32, 504, 'same', 'The write may or may not have been committed.'),
  unreachable: code('unreachable', 33, 503, 'later', 'Another node cannot be reached; nothing was sent to it.'),
  refusedByPeer: code('refused-by-peer', 34, 500, 'never', 'One of two nodes refused the other.'),
  conflict: code('conflict', 40, 409, 'never', 'The compare-and-set found another value.'),
  notFound: code('not-found', 41, 404, 'never', 'Nothing is stored under that key.'),
  fenced: code('fenced', 42, 409, 'never', 'The writer has an older epoch than the owner.'),
  invalid: code('invalid', 43, 400, 'never', 'The request is malformed.'),
  tooLarge: code('too-large', 44, 413, 'never', 'The request is over a size limit.'),
  quotaExceeded: code('quota-exceeded', 45, 429, 'later', 'A limit on a count or rate is reached.'),
  sessionExpired: code(
    'session-expired',
    46,
    410,
    'never',
    'The client session has ended: whether an earlier attempt of the write was done is unknown.',
  ),
  notAuthenticated: code('not-authenticated', 47, 401, 'never', 'Credentials are missing or invalid.'),
  notPermitted: code('not-permitted', 48, 403, 'never', 'The caller may not do this.'),
  methodNotAllowed: code('method-not-allowed', 49, 405, 'never', 'The route does not support this method.'),
  offsetOutOfRange: code('offset-out-of-range', 50, 416, 'never', 'The position is outside the retained range of the log.'),
  preconditionFailed: code('precondition-failed', 51, 412, 'never', 'The item is not the one that If-Match or If-None-Match expects.'),
} satisfies Record<string, ErrorCode>)
