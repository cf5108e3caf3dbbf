// Finds the models and data sets that libraries have downloaded to the user's caches. Code names them
// by an id instead of a path, and compute nodes often cannot download them again.

import { entriesOf } from '../file-lookup.ts'
import { isAbsolute, join } from '../posix-path.ts'
import { record } from '../report-paths.ts'
import { itemsOf, peek, type Shell } from '../shell-state.ts'

const huggingFace = (name: string): string =>
  `HF_HOME/${name} XDG_CACHE_HOME/huggingface/${name} HOME/.cache/huggingface/${name}`

/**
 * Each cache is at the first of its `places` whose variable is set. `entry` captures the id in an
 * entry's name. An id without an owner is a common word, so the job must also name a `library`.
 */
const caches = [
  {
    library: /transformers|diffusers|huggingface|load_dataset/,
    places: `HF_HUB_CACHE HUGGINGFACE_HUB_CACHE TRANSFORMERS_CACHE ${huggingFace('hub')}`,
    entry: /^(?:models|datasets)--(.+)/,
  },
  {
    library: /load_dataset/,
    places: `HF_DATASETS_CACHE ${huggingFace('datasets')}`,
    // The others have the conversions of all local files, which the library repeats.
    entry: /^(?!(?:downloads|json|csv|text|parquet|generator)$)(.+)/,
  },
  {
    library: /torch/,
    places:
      'TORCH_HOME/hub/checkpoints XDG_CACHE_HOME/torch/hub/checkpoints HOME/.cache/torch/hub/checkpoints',
    entry: /^(\w+)/,
  },
  {
    library: /keras/,
    places: 'KERAS_HOME/datasets HOME/.keras/datasets',
    entry: /^(.+?)(?:-batches|-python|\.|$)/,
  },
  {
    library: /keras/,
    places: 'KERAS_HOME/models HOME/.keras/models',
    entry: /^(.+?)(?:_weights|_notop|\.)/,
  },
  {
    library: /tfds/,
    places: 'TFDS_DATA_DIR HOME/tensorflow_datasets',
    entry: /^(?!downloads$)(.+)/,
  },
]

/** @param shell the state at the end of the script */
export function reportCachedDownloads(shell: Shell): void {
  const { scanner } = shell
  const { lookup, request } = scanner
  const commands = [...scanner.commands.values()].map(({ words }) => words.join(' '))
  const texts = [request.script, ...commands, ...lookup.texts.values()].flatMap((one) => one ?? [])
  let ids: ReadonlySet<string> | undefined
  for (const { library, places, entry } of caches) {
    const [variable = '', ...below] =
      places
        .split(' ')
        .map((place) => place.split('/'))
        .find(([name]) => peek(shell, name!)[0]) ?? []
    const directory = join(peek(shell, variable)[0] ?? '', below.join('/'))
    // An incomplete listing of a cache is no reason to keep a job that does not use it.
    const names = isAbsolute(directory)
      ? entriesOf({ ...lookup, used: {}, listings: new Map() }, directory)
      : []
    if (names.length === 0) continue
    const usesLibrary = texts.some((text) => library.test(text))
    ids ??= new Set(
      texts.flatMap((text) =>
        [/\w[\w./-]*/g, /\w+/g].flatMap((word) => [...new Set(text.match(word))].map(normalized)),
      ),
    )
    for (const name of names) {
      const id = normalized(entry.exec(name)?.[1]?.replace(/--|___/, '/') ?? '')
      if (id === '' || !ids.has(id) || !(usesLibrary || id.includes('/'))) continue
      // The task needs the variable to find the cache.
      itemsOf(shell, variable)
      record(scanner, {
        path: join(directory, name),
        use: 'read',
        isGuess: true,
        file: '',
        line: 0,
      })
    }
  }
}

/** Libraries change the case and the separators of an id. */
function normalized(id: string): string {
  return id.toLowerCase().replaceAll(/[_-]/g, '')
}
