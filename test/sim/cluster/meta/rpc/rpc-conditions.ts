// SPDX-License-Identifier: Apache-2.0
// Network conditions between RPC clients and nodes. Rates are probabilities; a rate of 0 leaves the fault out.

export interface RpcConditions {
  readonly delayMsMean: number
  /** How often a request is late by up to `tailMs`. */
  readonly tailRatio: number
  readonly tailMs: number
  /** The probability that a request or response is lost. The caller waits until its deadline. */
  readonly lossRatio: number
  /** The probability, per call or stream message, that the caller sees a broken connection. The request may still execute. */
  readonly breakRatio: number
  /** The flow control window of a stream, in messages. */
  readonly windowMessages: number
}
