// SPDX-License-Identifier: Apache-2.0
// RocketMQ's status codes. They travel in the response body, while the gRPC status stays OK.
import { isPlatformError } from '#base/error'
import { ERROR_CODES } from '#base/error-code'
import type { Status } from '#contract/proto/generated/rocketmq'

export const CODE = Object.freeze({
  OK: 20000,
  MULTIPLE_RESULTS: 30000,
  BAD_REQUEST: 40000,
  ILLEGAL_ACCESS_POINT: 40001,
  ILLEGAL_TOPIC: 40002,
  ILLEGAL_CONSUMER_GROUP: 40003,
  ILLEGAL_MESSAGE_TAG: 40004,
  ILLEGAL_MESSAGE_KEY: 40005,
  ILLEGAL_MESSAGE_GROUP: 40006,
  ILLEGAL_MESSAGE_PROPERTY_KEY: 40007,
  INVALID_TRANSACTION_ID: 40008,
  ILLEGAL_MESSAGE_ID: 40009,
  ILLEGAL_FILTER_EXPRESSION: 40010,
  ILLEGAL_INVISIBLE_TIME: 40011,
  ILLEGAL_DELIVERY_TIME: 40012,
  INVALID_RECEIPT_HANDLE: 40013,
  MESSAGE_PROPERTY_CONFLICT_WITH_TYPE: 40014,
  UNRECOGNIZED_CLIENT_TYPE: 40015,
  MESSAGE_CORRUPTED: 40016,
  CLIENT_ID_REQUIRED: 40017,
  ILLEGAL_POLLING_TIME: 40018,
  UNAUTHORIZED: 40100,
  FORBIDDEN: 40300,
  MESSAGE_NOT_FOUND: 40401,
  TOPIC_NOT_FOUND: 40402,
  CONSUMER_GROUP_NOT_FOUND: 40403,
  PAYLOAD_TOO_LARGE: 41300,
  MESSAGE_BODY_TOO_LARGE: 41301,
  TOO_MANY_REQUESTS: 42900,
  MESSAGE_PROPERTIES_TOO_LARGE: 43101,
  HA_NOT_AVAILABLE: 50002,
  NOT_IMPLEMENTED: 50100,
  MASTER_PERSISTENCE_TIMEOUT: 50401,
  UNSUPPORTED: 50500,
})

export const OK: Status = Object.freeze({ code: CODE.OK, message: 'OK' })

/** Thrown by a handler to answer with a failure status. */
export class StatusError extends Error {
  readonly code: keyof typeof CODE

  constructor(code: keyof typeof CODE, message: string) {
    super(message)
    this.code = code
  }
}

/** A failure of the cluster becomes a status that clients retry. Any other error is a bug, and is rethrown. */
export function statusOf(error: unknown): Status {
  if (error instanceof StatusError) return { code: CODE[error.code], message: error.message }
  if (!isPlatformError(error)) throw error
  const { message } = error
  return { code: isPlatformError(error, ERROR_CODES.outcomeUnknown) ? CODE.MASTER_PERSISTENCE_TIMEOUT : CODE.HA_NOT_AVAILABLE, message }
}

/** The status of a batch response. */
export function combinedStatus(entries: readonly { readonly status: Status }[]): Status {
  const first = entries[0]?.status ?? OK
  return entries.every(({ status }) => status.code === first.code) ? first : { code: CODE.MULTIPLE_RESULTS, message: 'see the entries' }
}
