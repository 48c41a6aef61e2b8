// SPDX-License-Identifier: Apache-2.0
// Declares the used part of the optional amqplib package, so that the project compiles without it.
declare module 'amqplib' {
  interface Emitter {
    on(event: string, listener: (argument: never) => void): this
  }
  export interface ReturnedMessage {
    readonly fields: { readonly replyText?: string }
    readonly properties: { readonly messageId?: string }
  }
  export interface ConfirmChannel extends Emitter {
    /** `confirmed` gets an error when the server refuses the message, or the channel closes. */
    publish(
      exchange: string,
      routingKey: string,
      content: Buffer,
      options: Readonly<Record<string, unknown>>,
      confirmed: (error: Error | null) => void,
    ): boolean
    checkQueue(queue: string): Promise<{ readonly messageCount: number }>
    deleteQueue(queue: string): Promise<unknown>
    assertQueue(queue: string, options: { readonly durable: boolean; readonly arguments?: object }): Promise<unknown>
    bindQueue(queue: string, exchange: string, routingKey: string): Promise<unknown>
    get(
      queue: string,
      options: { readonly noAck: boolean },
    ): Promise<false | { readonly content: Buffer; readonly properties: { readonly headers: object } }>
  }
  export interface ChannelModel extends Emitter {
    createConfirmChannel(): Promise<ConfirmChannel>
    close(): Promise<void>
  }
  export function connect(url: string, options: Readonly<Record<string, unknown>>): Promise<ChannelModel>
}
