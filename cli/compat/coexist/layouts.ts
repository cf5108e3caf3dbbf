// Splits the output of a job listing into entries, so that two listings can be joined under one
// header. Text has one character per byte.

export interface Entry {
  readonly text: string
  /** The job's number. Absent if the text is not about a job, or does not state it. */
  readonly number?: string | undefined
  /** The array tasks as the text states them. Absent if it is about the entire job. */
  readonly tasks?: string | undefined
  /** The job's name, which may be truncated. */
  readonly name?: string | undefined
}

export interface Table {
  readonly entries: readonly Entry[]
  /** Formats the table with `shown` for each entry, which may return '', and with `more` appended. */
  render(shown: (entry: Entry) => string, more: readonly Entry[]): string
}

export type Layout = (text: string) => Table

export type Identify = (text: string) => Omit<Entry, 'text'>

interface TextRules {
  /** Matches the first line of an entry. */
  readonly starts: RegExp
  /** Matches a line that ends an entry and belongs to none. */
  readonly ends?: RegExp
  readonly identify: Identify
}

/** For text in which the header is omitted if there are no jobs. */
export function textLayout({ starts, ends, identify }: TextRules): Layout {
  return (text) => {
    const parts = [{ text: '', isJob: false }]
    for (const line of linesOf(text)) {
      const last = parts.at(-1)!
      if (starts.test(line)) parts.push({ text: line, isJob: true })
      else if (last.isJob && ends?.test(line)) parts.push({ text: line, isJob: false })
      else last.text += line
    }
    const all = parts.map((part) => (part.isJob ? { ...identify(part.text), ...part } : part))
    const entries = all.filter(({ isJob }) => isJob)
    return {
      entries,
      render(shown, more) {
        const texts = all.map((part) => (part.isJob ? shown(part) : part.text))
        const hasLostAll = entries.length > 0 && texts.slice(1).every((one) => one === '')
        return hasLostAll && more.length === 0 ? '' : texts.join('') + joined(more)
      },
    }
  }
}

/** For text whose header is always printed. */
export function headedTable(head: string, entries: readonly Entry[]): Table {
  return { entries, render: (shown, more) => head + entries.map(shown).join('') + joined(more) }
}

interface JsonRules {
  /** The key of the list or object that contains the jobs. */
  readonly key: string
  /** The key of their number, if the document has one. */
  readonly countKey?: string
  readonly isKeyedById?: true
  /** Keys of a job that only identify it, and are not printed. */
  readonly omitted?: readonly string[]
  identify(job: Readonly<Record<string, unknown>>, id: string): Omit<Entry, 'text'>
}

export function jsonLayout(rules: JsonRules): Layout {
  const { key, countKey, isKeyedById, omitted = [], identify } = rules
  return (text) => {
    const document = text.trim() === '' ? {} : (parseJson(text) as Record<string, unknown>)
    const jobs = Object.entries((document[key] ?? {}) as Record<string, Record<string, unknown>>)
    const entries = jobs.map(([id, job]) => ({
      ...identify(job, id),
      text: jsonText([
        id,
        Object.fromEntries(Object.entries(job).filter(([name]) => !omitted.includes(name))),
      ]),
    }))
    return {
      entries,
      render(shown, more) {
        const texts = [...entries.map(shown), ...more.map((entry) => entry.text)]
        if (
          more.length + omitted.length === 0 &&
          entries.every((one, at) => one.text === texts[at])
        )
          return text
        const pairs = texts.flatMap((one) => (one ? [parseJson(one) as [string, unknown]] : []))
        const merged = {
          ...document,
          ...(countKey !== undefined && { [countKey]: pairs.length }),
          [key]: isKeyedById ? Object.fromEntries(pairs) : pairs.map(([, job]) => job),
        }
        return `${jsonText(merged, 2)}\n`
      },
    }
  }
}

interface XmlRules {
  /** Matches the element of a job. It has the flag `g`. */
  readonly element: RegExp
  readonly identify: Identify
  /** Matches the end tag before which the entry belongs, and its indentation. */
  endOf(entry: Entry): RegExp
}

export function xmlLayout({ element, identify, endOf }: XmlRules): Layout {
  return (text) => {
    const entries = (text.match(element) ?? []).map((one) => ({ ...identify(one), text: one }))
    return {
      entries,
      render(shown, more) {
        let at = 0
        let merged = text.replace(element, () => shown(entries[at++]!))
        for (const [end, own] of Map.groupBy(more, (entry) => endOf(entry).source)) {
          merged = merged.replace(new RegExp(end), (tag) => joined(own) + tag)
        }
        return merged
      },
    }
  }
}

export function elementText(xml: string, name: string): string | undefined {
  return new RegExp(`<${name}>([^<]*)<`).exec(xml)?.[1]
}

/** Returns the lines with their newlines. */
export function linesOf(text: string): string[] {
  return text.match(/[^\n]*\n|[^\n]+/g) ?? []
}

function joined(entries: readonly Entry[]): string {
  return entries.map(({ text }) => text).join('')
}

/** Preserves the 64-bit integers of Slurm. */
function parseJson(bytes: string): unknown {
  const { rawJSON } = JSON as unknown as { rawJSON(source: string): unknown }
  const text = Buffer.from(bytes, 'latin1').toString()
  return JSON.parse(text, (_, value: unknown, parsed?: { readonly source: string }) =>
    typeof value === 'number' && !Number.isSafeInteger(value) ? rawJSON(parsed!.source) : value,
  )
}

function jsonText(value: unknown, indent?: number): string {
  return Buffer.from(JSON.stringify(value, null, indent)).toString('latin1')
}
