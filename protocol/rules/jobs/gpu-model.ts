// Matches the GPU model that a job requests with the models of a site. The request is the last term
// of the job's requirement.
//
// A site publishes the only model of its scheduler as `gpu_model`, and several as `gpu_models`.
// Only the last term is matched against the list, because only that model is requested from the
// host's scheduler.

type Attribute = { readonly name: string; readonly value: string }

/** Maximum size of an attribute value in an offer. Model names are ASCII. */
const valueBytesMax = 256

/** Appends a GPU model term to `requirement`. */
export function withGpuModel(requirement: string | undefined, model: string): string {
  const own = `gpu_model == ${JSON.stringify(model)}`
  return requirement === undefined ? own : `(${requirement}) && ${own}`
}

/** Adds a term to `requirement`, before its GPU model term if it has one. */
export function withTerm(requirement: string | undefined, term: string): string {
  if (!requirement) return term
  const model = requiredGpuModel(requirement)
  if (model === undefined) return `(${requirement}) && ${term}`
  const rest = requirement.slice(0, requirement.lastIndexOf('gpu_model == '))
  return withGpuModel(rest + term, model)
}

/** Returns the model in the last term, or undefined if the requirement has no such term. */
export function requiredGpuModel(requirement: string): string | undefined {
  const [, model] = /(?:^|\) && )gpu_model == "([A-Za-z0-9_. -]{1,64})"$/.exec(requirement) ?? []
  return model
}

/**
 * Finds `model` in `known`, ignoring case: an exact match, or else a name with it as a component.
 * A slice matches only a request that names its profile, such as `1g.10gb` or `a100_1g.10gb`.
 */
export function matchingGpuModel(model: string, known: readonly string[]): string | undefined {
  const name = model.toLowerCase()
  const profile = sliceProfileOf(name)
  const wanted = profile === undefined ? [name] : componentsOf(name)
  return (
    known.find((one) => one.toLowerCase() === name) ??
    known.find(
      (one) =>
        sliceProfileOf(one) === profile && wanted.every((part) => componentsOf(one).includes(part)),
    )
  )
}

/** Returns whether the name is that of a part of a GPU (NVIDIA MIG). */
export function isGpuSlice(model: string): boolean {
  return sliceProfileOf(model) !== undefined
}

function sliceProfileOf(model: string): string | undefined {
  const [profile] = /(?<![a-z0-9])(\d+c[._])?\d+g[._]\d+gb/.exec(model.toLowerCase()) ?? []
  return profile?.replaceAll('_', '.')
}

function componentsOf(model: string): string[] {
  return model.toLowerCase().split(/[ _.-]/)
}

/** Returns the offer attributes that publish these models, truncated to the size limit. */
export function gpuModelAttributes(models: readonly string[]): Attribute[] {
  const list = models.join(',')
  const value =
    list.length <= valueBytesMax
      ? list
      : list.slice(0, Math.max(0, list.lastIndexOf(',', valueBytesMax)))
  if (value === '') return []
  return [{ name: models.length === 1 ? 'gpu_model' : 'gpu_models', value }]
}

/**
 * Returns the models in a site's attributes, both from its scheduler and from its configuration.
 */
export function offeredGpuModels(attributes: Readonly<Record<string, unknown>>): string[] {
  const { gpu_model: one, gpu_models: several } = attributes
  return [
    ...new Set([
      ...(typeof several === 'string' ? several.split(',') : []),
      ...(typeof one === 'string' ? [one] : []),
    ]),
  ]
}
