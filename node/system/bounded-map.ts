// A map of limited size, for caches. The command line imports this file too.

/** When an entry is added to a full map, the oldest entry is evicted. */
export class BoundedMap<Key, Value> extends Map<Key, Value> {
  readonly #sizeMax: number

  constructor(sizeMax: number) {
    super()
    this.#sizeMax = sizeMax
  }

  /** An existing entry keeps its age, so a loop over the map may update it. */
  override set(key: Key, value: Value): this {
    super.set(key, value)
    if (this.size > this.#sizeMax) this.delete(this.keys().next().value!)
    return this
  }

  /** Sets an entry and makes it the newest, which gives least-recently-used eviction. */
  refresh(key: Key, value: Value): void {
    this.delete(key)
    this.set(key, value)
  }
}
