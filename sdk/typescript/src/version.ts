/** The version of the source. build.mjs gives a package that of its commit. */
export const version: string = "0.15.0-dev";
