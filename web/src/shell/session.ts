import { createContext } from "preact";
import { useContext } from "preact/hooks";
import type { Order } from "../api/operations";
import type { Query } from "../api/query";
import type { GetCallerResponse, GetOverviewResponse } from "../api/schema";

export const Caller = createContext<GetCallerResponse>({
  name: "",
  namespace: "",
  roles: [],
  operations: [],
  calls: [],
  runs_platform: false,
  all_namespaces: false,
  hide_payloads: false,
});
export const NamespaceOverview = createContext<Query<GetOverviewResponse>>({});

/** Tells which controls to offer. The server decides what is allowed. */
export function useRights() {
  const { operations, calls, hide_payloads } = useContext(Caller);
  const mayCall = (name: string) => calls.includes(name);
  return {
    seesPayloads: !hide_payloads,
    mayCall,
    /** The caller can enter every namespace, which is the right that a search through all of them needs. */
    entersNamespaces: mayCall("FindEvent"),
    may: (kind: keyof Order) => operations.includes(kind),
  };
}
