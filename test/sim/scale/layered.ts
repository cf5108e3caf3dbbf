// A map that overlays a shared map: a site's own entries take precedence, and its deletions hide
// shared entries. A thousand sites can thus share one copy of a thousand members. Invariants: the
// shared map never changes; no value is undefined.

export class Layered<V> extends Map<string, V> {
  readonly shared: ReadonlyMap<string, V>
  readonly hidden = new Set<string>()

  constructor(shared: ReadonlyMap<string, V>, hidden: Iterable<string> = []) {
    super()
    this.shared = shared
    for (const key of hidden) if (shared.has(key)) this.hidden.add(key)
  }

  override get size(): number {
    let own = 0
    for (const key of super.keys()) if (!this.shared.has(key)) own++
    return this.shared.size - this.hidden.size + own
  }

  override has(key: string): boolean {
    return super.has(key) || (this.shared.has(key) && !this.hidden.has(key))
  }

  override get(key: string): V | undefined {
    const own = super.get(key)
    if (own !== undefined) return own
    return this.hidden.has(key) ? undefined : this.shared.get(key)
  }

  override set(key: string, value: V): this {
    this.hidden.delete(key)
    return super.set(key, value)
  }

  override delete(key: string): boolean {
    const had = this.has(key)
    super.delete(key)
    if (this.shared.has(key)) this.hidden.add(key)
    return had
  }

  override *[Symbol.iterator](): MapIterator<[string, V]> {
    for (const row of this.shared) {
      if (!this.hidden.has(row[0]) && !super.has(row[0])) yield row
    }
    yield* super[Symbol.iterator]()
  }

  override entries(): MapIterator<[string, V]> {
    return this[Symbol.iterator]()
  }

  override *keys(): MapIterator<string> {
    for (const [key] of this) yield key
  }

  override *values(): MapIterator<V> {
    for (const [, value] of this) yield value
  }
}
