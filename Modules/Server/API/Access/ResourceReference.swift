#if API
  import BorealisAWSProtocol
  import BorealisLifecycle
  import BorealisService

  /// A member of a request that names a resource, and the way in which its handler finds that resource.
  struct ResourceReference: Sendable {
    enum Kind: Equatable, Sendable {
      case cluster, clusterID, instance, instanceID, snapshot, endpoint, deployment, global, secret, logGroup
      case proxy, proxyEndpoint, scalableTarget
      case group(ParameterGroupRecord.Kind)
      /// The ARN of any resource of RDS.
      case tagged
      /// A name to be given, which decides who owns the resource.
      case newName, newSecretName
      /// A name to be given to a resource that belongs to its cluster.
      case newPartName
      /// A member that no limited key may use.
      case forbidden
    }

    let member: String
    let kind: Kind
    /// The reach that is needed, or nil for that of the operation.
    let need: Reach?

    init(_ member: String, _ kind: Kind, need: Reach? = nil) {
      (self.member, self.kind, self.need) = (member, kind, need)
    }
    /// Returns the names that a request has in the member, including empty ones.
    func texts(in request: AWSRequest) -> [String] {
      request[member].strings ?? request[member].string.map { [$0] } ?? []
    }
  }

  extension KeyScope {
    /// Returns the reach for what a text in a request names.
    ///
    /// If that does not exist, the result is usually `.manage`, so that the handler reports it with AWS's error.
    func reach(of text: String, as kind: ResourceReference.Kind, in request: AWSRequest) -> Reach {
      let region: String = request.region
      // The groups and instances that a request also names are looked up in its Region, so the cluster must be there.
      func local(_ type: String) -> Reach {
        let named: (region: String, name: String) = APIContext.resource(text, type: type, region: region)
        return named.region == region ? reach(ofType: type, named.name, in: region) : .nothing
      }
      switch kind {
      case .cluster: return local("cluster")
      case .instance: return local("db")
      case .endpoint: return local("cluster-endpoint")
      case .group(let kind): return local(kind == .cluster ? "cluster-pg" : "pg")
      case .snapshot:
        let named: (region: String, name: String) = APIContext.snapshotName(text, region: region)
        return reach(ofType: "snapshot", named.name, in: named.region)
      case .tagged:
        guard let match = text.wholeMatch(of: /arn:aws:rds:([^:]*):[0-9]+:([a-z-]+):(.+)/) else { return .nothing }
        return reach(ofType: String(match.2), match.3.lowercased(), in: String(match.1))
      case .clusterID: return reach(ofClusterID: text)
      case .instanceID: return owner(ofInstanceIn: region) { $0.id == text }.map(reach(of:)) ?? .nothing
      case .deployment: return reach(ofType: "deployment", text, in: region)
      case .global:
        let name: String = APIContext.resource(text, type: "global-cluster", region: "").name
        return catalog.globalClusters.first { $0.identifier == name }.map(reach(of:)) ?? .nothing
      case .proxy:
        let name: String = text.lowercased()
        return catalog.proxies.first { $0.name == name && $0.region == region }.map(reach(of:)) ?? reach(ofName: name)
      case .proxyEndpoint:
        let name: String = text.lowercased()
        return catalog.proxies.first { $0.readerEndpoint?.name == name && $0.region == region }.map(reach(of:))
          ?? .manage
      case .secret: return catalog.secret(text, in: region).map(reach(of:)) ?? .manage
      case .logGroup: return reach(ofLogGroup: text, in: region)
      case .scalableTarget:
        return (try? ScalableTarget(request, in: catalog, mayBeNew: true)).map { reach(of: $0.cluster) } ?? .manage
      case .newName: return reach(ofName: text.lowercased())
      case .newSecretName: return reach(ofSecretName: text)
      case .newPartName: return isDerived(text.lowercased()) ? .manage : .nothing
      case .forbidden: return .nothing
      }
    }

    /// Returns the reach for a resource of RDS, whose type is that in its ARN.
    private func reach(ofType type: String, _ name: String, in region: String) -> Reach {
      switch type {
      case "cluster":
        if let cluster = try? catalog.cluster(name, in: region) { return reach(of: cluster) }
        return key.role == .branches && isDerived(name) ? .use : reach(ofName: name)
      case "db": return owner(ofInstanceIn: region) { $0.identifier == name }.map(reach(of:)) ?? .manage
      case "cluster-endpoint": return (try? catalog.endpoint(name, in: region)).map { reach(of: $0.cluster) } ?? .manage
      case "snapshot", "cluster-snapshot": return (try? catalog.snapshot(name, in: region)).map(reach(of:)) ?? .manage
      case "cluster-pg": return reach(ofGroup: name, kind: .cluster, in: region)
      case "pg": return reach(ofGroup: name, kind: .instance, in: region)
      case "deployment": return (try? catalog.deployment(id: name)).map(reach(of:)) ?? .manage
      case "db-proxy", "db-proxy-endpoint": return catalog.proxies.first { $0.id == name }.map(reach(of:)) ?? .nothing
      default: return .nothing
      }
    }
    private func owner(ofInstanceIn region: String, where isNamed: (InstanceRecord) -> Bool) -> ClusterRecord? {
      let clusters: [ClusterRecord] = catalog.clusters.filter { $0.region == region }
      return clusters.first { $0.instances.contains(where: isNamed) }
        ?? clusters.first { instances($0).contains(where: isNamed) }
    }
  }
#endif
