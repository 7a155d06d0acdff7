/** `etcdserverpb.Cluster`: the member list and reconfiguration. */
import type { UnaryCall } from "../../grpc/calls.ts";
import type { ClusterMember } from "../../membership/member.ts";
import { parsePeerUrls } from "../../membership/peer-urls.ts";
import { EtcdError } from "../../wire/errors.ts";
import {
  type Member as MemberMessage,
  MemberAddRequest,
  MemberAddResponse,
  MemberListRequest,
  MemberListResponse,
  MemberPromoteRequest,
  MemberPromoteResponse,
  MemberRemoveRequest,
  MemberRemoveResponse,
  MemberUpdateRequest,
  MemberUpdateResponse,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Requester } from "../contract/member.ts";
import { tokenOf } from "./callers.ts";
import type { ServiceContext } from "./service-context.ts";
import type { MethodRegistry } from "./token-gate.ts";

export class ClusterService {
  readonly #context: ServiceContext;

  constructor(context: ServiceContext) {
    this.#context = context;
  }

  register(server: MethodRegistry): void {
    const context = this.#context;
    const { changes } = context.member;
    const requester = (call: UnaryCall): Requester => ({ call, authorize: () => context.proposer.confirmAdmin(call) });
    const path = (method: string): string => `/etcdserverpb.Cluster/${method}`;
    server.unary(
      path("MemberList"),
      context.unary(MemberListRequest, MemberListResponse, (request, reply, call) => this.#list(request, reply, call)),
    );
    server.unary(
      path("MemberAdd"),
      context.unary(MemberAddRequest, MemberAddResponse, async ({ peerURLs, isLearner }, reply, call) => {
        // etcd validates the URLs before it checks permissions.
        if (parsePeerUrls(peerURLs) === undefined) throw new EtcdError("memberBadUrls");
        context.callers.requireAdmin(call);
        const member = toMessage(await changes.add(peerURLs, isLearner, requester(call)));
        reply({ header: context.coldHeader(0), member, members: this.#members() });
      }),
    );
    server.unary(
      path("MemberRemove"),
      context.unary(MemberRemoveRequest, MemberRemoveResponse, async ({ ID }, reply, call) => {
        await changes.remove(ID, requester(call));
        reply({ header: context.coldHeader(0), members: this.#members() });
      }),
    );
    server.unary(
      path("MemberUpdate"),
      context.unary(MemberUpdateRequest, MemberUpdateResponse, async ({ ID, peerURLs }, reply, call) => {
        // etcd accepts invalid URLs here, and its peers then crash on them at every start. Only its clients validate
        // them.
        if (parsePeerUrls(peerURLs) === undefined) throw new EtcdError("memberBadUrls");
        await changes.update(ID, peerURLs, requester(call));
        reply({ header: context.coldHeader(0), members: this.#members() });
      }),
    );
    server.unary(
      path("MemberPromote"),
      context.unary(MemberPromoteRequest, MemberPromoteResponse, async ({ ID }, reply, call) => {
        const members = await changes.promote(ID, tokenOf(call), requester(call));
        reply({ header: context.coldHeader(0), members: members.map(toMessage) });
      }),
    );
  }

  #list({ linearizable }: MemberListRequest, reply: (response: MemberListResponse) => void, call: UnaryCall): void {
    const respond = (): void => reply({ header: this.#context.coldHeader(0), members: this.#members() });
    if (!linearizable) return respond();
    this.#context.member.readIndex(
      (error) => (error === undefined ? respond() : this.#context.fail(call, error)),
      call,
    );
  }

  #members(): MemberMessage[] {
    return this.#context.member.membership.members().map(toMessage);
  }
}

function toMessage(member: ClusterMember): MemberMessage {
  return {
    ID: member.id,
    name: member.name,
    peerURLs: [...member.peerUrls],
    clientURLs: [...member.clientUrls],
    isLearner: member.isLearner,
  };
}
