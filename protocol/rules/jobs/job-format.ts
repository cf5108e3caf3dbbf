// States the format of signed jobs. The web console signs jobs without their schema.

/** A signed job states its format beside its fields. One without it has format 1. */
export const jobFormat = 2
