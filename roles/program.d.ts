// SPDX-License-Identifier: Apache-2.0
// The bundle built from main.ts. Importing it runs the program.
declare module '*/program/main.js'
