// Compares drafts and tentative views with plain maps, under random writes, removals, reads and
// nesting from a fixed seed. After each operation, the visible records must match the maps.

import {
  applyWrites,
  draft,
  tentative,
  type Draft,
  type Tables,
  type View,
  type Write,
} from '../../../protocol/base/tables.ts'
import { assert, suite } from '../../harness.ts'
import { seededRandom, type Random } from '../../sim/random.ts'

interface Rows {
  fruits: number
  roots: number
  leaves: number
}
type Name = keyof Rows
/** The visible records of a view, by `table/key`. */
type Model = Map<string, number>

const seed = 1
const names: readonly Name[] = ['fruits', 'roots', 'leaves']
const keys = ['a', 'b', 'c', 'd', '__proto__']
const none: ReadonlySet<string> = new Set()

const t = suite('transactions on in-memory tables')

function tablesOf(model: Model): Tables {
  const tables: Tables = new Map()
  for (const [place, value] of model) {
    const [table = '', key = ''] = place.split('/')
    tables.set(table, (tables.get(table) ?? new Map<string, unknown>()).set(key, value))
  }
  return tables
}

function modelOf(tables: Tables): Model {
  const model: Model = new Map()
  for (const [table, rows] of tables) {
    for (const [key, value] of rows) model.set(`${table}/${key}`, value as number)
  }
  return model
}

/** Asserts that the view matches the model, and lists each record once. */
function shows(view: View<Rows>, model: Model, at: string): void {
  let count = 0
  for (const table of names) {
    for (const key of keys) assert.equal(view.get(table, key), model.get(`${table}/${key}`), at)
    for (const [key, value] of view.entries(table)) {
      assert.equal(value, model.get(`${table}/${key}`), `${at}: ${table}/${key}`)
      count++
    }
  }
  assert.equal(count, model.size, `${at}: as many records`)
}

/** Applies one random write or removal to both the view and the model. */
function change(view: View<Rows>, model: Model, random: Random): string {
  const [table, key] = [random.pick(names), random.pick(keys)]
  if (random.bernoulli(400)) {
    view.remove(table, key)
    model.delete(`${table}/${key}`)
  } else {
    const value = random.int(100)
    view.put(table, key, value)
    model.set(`${table}/${key}`, value)
  }
  return `${table}/${key}`
}

function filled(random: Random): Model {
  const model: Model = new Map()
  for (const table of names) {
    for (const key of keys) if (random.bernoulli(500)) model.set(`${table}/${key}`, random.int(100))
  }
  return model
}

/** Returns the model that results from applying the writes in order. */
function replayed(from: Model, writes: readonly Write[]): Model {
  const model = new Map(from)
  for (const { table, key, value } of writes) {
    if (value === undefined) model.delete(`${table}/${key}`)
    else model.set(`${table}/${key}`, value as number)
  }
  return model
}

t('a transaction sees its own writes, but does not modify the underlying tables', () => {
  for (let round = 0; round < 500; round++) {
    const random = seededRandom(seed, `draft ${round}`)
    const before = filled(random)
    const tables = tablesOf(before)
    const trial = draft<Rows>(tables)
    const model = new Map(before)
    shows(trial, model, `round ${round}`)
    const touched = new Set<string>()
    for (let turn = 0; turn < 12; turn++) {
      touched.add(change(trial, model, random))
      shows(trial, model, `seed ${seed}, round ${round}, turn ${turn}`)
    }
    assert.equal(modelOf(tables), before, 'the tables stay untouched')
    const writes = trial.writes()
    assert.equal(new Set(writes.map(({ table, key }) => `${table}/${key}`)), touched)
    assert.equal(writes.length, touched.size, 'each key is written once')
    assert.equal(replayed(before, writes), model)
    applyWrites(tables, writes, none)
    assert.equal(modelOf(tables), model, 'after the writes are applied, the tables match the draft')
    applyWrites(tables, writes, none)
    assert.equal(modelOf(tables), model, 'applying the writes again changes nothing')
  }
})

t('writes are grouped by table, with keys in the order of their first write', () => {
  const trial = draft<Rows>(new Map())
  trial.put('roots', 'b', 1)
  trial.put('fruits', 'z', 2)
  trial.put('roots', 'a', 3)
  trial.remove('roots', 'b')
  trial.put('fruits', 'z', 4)
  assert.equal(trial.writes(), [
    { table: 'roots', key: 'b', value: undefined },
    { table: 'roots', key: 'a', value: 3 },
    { table: 'fruits', key: 'z', value: 4 },
  ])
  assert.equal(draft<Rows>(new Map()).writes(), [])
})

t('a list of writes taken from a transaction is not affected by its later writes', () => {
  const trial = draft<Rows>(new Map())
  trial.put('roots', 'a', 1)
  const writes = trial.writes()
  trial.put('roots', 'a', 2)
  trial.put('roots', 'b', 3)
  assert.equal(writes, [{ table: 'roots', key: 'a', value: 1 }])
})

t('writes to disk-only tables are committed but not kept in memory', () => {
  const tables: Tables = new Map()
  const trial = draft<Rows>(tables)
  trial.put('leaves', 'a', 1)
  trial.put('roots', 'a', 2)
  trial.remove('leaves', 'b')
  assert.equal(trial.get('leaves', 'a'), 1, 'the draft itself returns them')
  assert.equal(trial.writes().length, 3)
  applyWrites(tables, trial.writes(), new Set(['leaves']))
  assert.equal(tables, new Map([['roots', new Map([['a', 2]])]]))
})

/** Checks nested tentative views while they are written, kept and discarded. */
function nest(outer: View<Rows>, model: Model, random: Random, depth: number, at: string): void {
  const { view, keep } = tentative(outer)
  const own = new Map(model)
  for (let turn = random.int(6); turn > 0; turn--) {
    if (depth > 0 && random.bernoulli(300)) nest(view, own, random, depth - 1, `${at}.${turn}`)
    else change(view, own, random)
    shows(view, own, at)
    shows(outer, model, `${at}, from outside`)
  }
  if (random.bernoulli(500)) return
  keep()
  if (random.bernoulli(200)) keep()
  shows(view, own, `${at}, kept`)
  model.clear()
  for (const [place, value] of own) model.set(place, value)
  shows(outer, model, `${at}, kept, from outside`)
}

t("a nested transaction's writes are applied entirely or not at all, at any depth", () => {
  for (let round = 0; round < 600; round++) {
    const random = seededRandom(seed, `tentative ${round}`)
    const before = filled(random)
    const tables = tablesOf(before)
    const trial: Draft<Rows> = draft<Rows>(tables)
    const model = new Map(before)
    for (let turn = 0; turn < 4; turn++) {
      if (random.bernoulli(300)) change(trial, model, random)
      nest(trial, model, random, 3, `seed ${seed}, round ${round}.${turn}`)
    }
    assert.equal(modelOf(tables), before)
    assert.equal(replayed(before, trial.writes()), model)
  }
})

t('a discarded nested transaction leaves no writes, even from a committed inner one', () => {
  const tables = tablesOf(new Map([['roots/a', 1]]))
  const trial = draft<Rows>(tables)
  const dropped = tentative<Rows>(trial)
  dropped.view.put('roots', 'b', 2)
  dropped.view.remove('roots', 'a')
  const inner = tentative(dropped.view)
  inner.view.put('leaves', 'c', 3)
  inner.keep()
  assert.equal(dropped.view.get('leaves', 'c'), 3)
  assert.equal(trial.writes(), [])
  shows(trial, new Map([['roots/a', 1]]), 'nothing happened')
})

t('a record may be removed during iteration', () => {
  const tables = tablesOf(
    new Map([
      ['roots/a', 1],
      ['roots/b', 2],
      ['roots/c', 3],
    ]),
  )
  for (const kept of [false, true]) {
    const trial = draft<Rows>(tables)
    const attempt = tentative<Rows>(trial)
    const view = kept ? attempt.view : trial
    const seen: string[] = []
    for (const [key] of view.entries('roots')) {
      seen.push(key)
      view.remove('roots', key)
    }
    assert.equal(seen.toSorted(), ['a', 'b', 'c'])
    attempt.keep()
    assert.equal([...trial.entries('roots')], [])
  }
})
