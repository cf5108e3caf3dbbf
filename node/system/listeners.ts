// A list of callbacks, by which a service notifies services that are opened after it.

export class Listeners<Args extends readonly unknown[] = []> {
  readonly #listeners: ((...args: Args) => void)[] = []

  add(listener: (...args: Args) => void): void {
    this.#listeners.push(listener)
  }

  /**
   * Calls the listeners in the order in which they were added. Events are not replayed to later
   * listeners.
   */
  notify(...args: Args): void {
    for (const listener of this.#listeners) listener(...args)
  }
}
