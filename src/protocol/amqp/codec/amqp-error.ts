// SPDX-License-Identifier: Apache-2.0
// The reply codes of AMQP 0-9-1, and the error that closes a channel or a connection with one.

export const REPLY_CODES = Object.freeze({
  NO_ROUTE: 312,
  CONNECTION_FORCED: 320,
  ACCESS_REFUSED: 403,
  NOT_FOUND: 404,
  RESOURCE_LOCKED: 405,
  PRECONDITION_FAILED: 406,
  FRAME_ERROR: 501,
  SYNTAX_ERROR: 502,
  COMMAND_INVALID: 503,
  CHANNEL_ERROR: 504,
  UNEXPECTED_FRAME: 505,
  RESOURCE_ERROR: 506,
  NOT_ALLOWED: 530,
  NOT_IMPLEMENTED: 540,
  INTERNAL_ERROR: 541,
})

export type ReplyName = keyof typeof REPLY_CODES

/** A refused request. The message is the reply text, which starts with the code's name as in RabbitMQ: "NOT_FOUND - no queue…". */
export class AmqpError extends Error {
  override readonly name = 'AmqpError'
  readonly reply: ReplyName
  /** The reply text without the code's name. */
  readonly text: string
  /** The admin API's wording, where `text` has to be RabbitMQ's. */
  readonly plainText: string

  constructor(reply: ReplyName, text: string, plainText = text) {
    super(`${reply} - ${text}`)
    this.reply = reply
    this.text = text
    this.plainText = plainText
  }

  get code(): number {
    return REPLY_CODES[this.reply]
  }

  /** Other errors close only the channel. */
  get closesConnection(): boolean {
    return this.code >= 500 || this.reply === 'CONNECTION_FORCED'
  }
}

/** Names a resource as RabbitMQ's reply texts do. */
export const describeResource = (kind: 'queue' | 'exchange', vhost: string, name: string): string => `${kind} '${name}' in vhost '${vhost}'`
