// SPDX-License-Identifier: Apache-2.0
// The part of the inside of kafkajs 2.2.4 that `kafka-client.ts` changes.
declare module 'kafkajs/src/network/requestQueue/index.js' {
  class RequestQueue {
    readonly pending: readonly unknown[]
    scheduleCheckPendingRequests(this: RequestQueue): void
  }
  export = RequestQueue
}
