// Tracks the resources opened during startup, so that a shutdown or a failed start closes all of
// them.

import { messageOf } from './failure.ts'
import type { Logger } from './logger.ts'

/** Resources to close, in reverse order of opening. */
export class Opened {
  readonly #closers: (() => Promise<void> | void)[] = []

  add<T>(thing: T, close: (thing: T) => Promise<void> | void): T {
    this.#closers.push(() => close(thing))
    return thing
  }

  async close(logger?: Logger): Promise<void> {
    for (const close of this.#closers.splice(0).reverse()) {
      try {
        await close()
      } catch (error) {
        logger?.error('closing failed', { error: messageOf(error) })
      }
    }
  }
}

/** A group of services that are opened and closed together. */
export interface Phase {
  close(): Promise<void>
}

/** Runs `open`. If it throws, closes everything that it has added to `opened` and rethrows. */
export async function openPhase<T extends object>(
  logger: Logger,
  open: (opened: Opened) => Promise<T>,
): Promise<T & Phase> {
  const opened = new Opened()
  try {
    return { ...(await open(opened)), close: () => opened.close(logger) }
  } catch (error) {
    await opened.close(logger)
    throw error
  }
}
